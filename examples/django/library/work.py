"""The app whose workers run the tasks."""

import os

import tandem
import tandem.django

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "library.settings")

app = tandem.App("library", workers=2)
tandem.django.setup(app)
