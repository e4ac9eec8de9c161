"""Documents, pages, readers and digests. A document or page has the id of its run before that run is queued."""

from django.db import models

import tandem


class Document(models.Model):
    name = models.TextField()
    text = models.TextField()
    uploaded = models.DateTimeField(auto_now_add=True)
    run_id = models.CharField(max_length=36, default=tandem.new_id)
    state = models.TextField(default="working")
    reason = models.TextField(default="")
    error = models.TextField(default="")
    words = models.IntegerField(null=True)


class Page(models.Model):
    document = models.ForeignKey(Document, models.CASCADE, related_name="pages")
    number = models.IntegerField()
    text = models.TextField()
    run_id = models.CharField(max_length=36, default=tandem.new_id)
    words = models.IntegerField(null=True)


class Reader(models.Model):
    name = models.TextField(unique=True)
    cron = models.TextField(default="")


class Digest(models.Model):
    reader = models.ForeignKey(Reader, models.CASCADE, related_name="digests")
    time = models.DateTimeField()
    words = models.IntegerField()
