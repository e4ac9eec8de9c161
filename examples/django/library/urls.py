"""The addresses of the pages."""

from django.urls import path

from . import views

urlpatterns = [
    path("", views.index, name="index"),
    path("upload", views.upload, name="upload"),
    path("subscribe", views.subscribe, name="subscribe"),
    path("<int:pk>", views.show, name="show"),
    path("<int:pk>/stop", views.stop, name="stop"),
]
