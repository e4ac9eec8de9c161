"""Documents and their pages. Each row has the id of its run before that run is queued."""

from django.db import models

import tandem


class Document(models.Model):
    name = models.TextField()
    text = models.TextField()
    uploaded = models.DateTimeField(auto_now_add=True)
    run_id = models.CharField(max_length=36, default=tandem.new_id)
    state = models.TextField(default="working")
    reason = models.TextField(default="")


class Page(models.Model):
    document = models.ForeignKey(Document, models.CASCADE, related_name="pages")
    number = models.IntegerField()
    text = models.TextField()
    run_id = models.CharField(max_length=36, default=tandem.new_id)
    words = models.IntegerField(null=True)
