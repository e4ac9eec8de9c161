"""The background work. No task looks for a Stop flag, because a cancel interrupts it."""

import os
import time
from datetime import timedelta
from itertools import batched

from django.tasks import task
from django.utils import timezone

import tandem
from tandem.django import options

from .models import Document, Page
from .work import app

LINES_PER_PAGE = 20

retried = options(retries=3, retry_on="error,drained,lost")


@retried
@task
def split(document_id: int) -> None:
    """Queues a task for each page. A second attempt uses the same ids, so it queues no page twice."""
    document = Document.objects.get(pk=document_id)
    for number, lines in enumerate(batched(document.text.splitlines(), LINES_PER_PAGE), start=1):
        page, _ = document.pages.get_or_create(number=number, text="\n".join(lines))
        options(count_words, id=page.run_id).enqueue(page.pk)


@retried
@task
def count_words(page_id: int) -> None:
    """Counts the words of a page, and reports its progress."""
    page = Page.objects.get(pk=page_id)
    print(f"process {os.getpid()} reads page {page.number} of document {page.document_id}", flush=True)
    words = page.text.split()
    for done, word in enumerate(words, start=1):
        time.sleep(0.1)  # In place of slow work, such as text recognition.
        tandem.current_job().progress(done, len(words), word)
    page.words = len(words)
    page.save()


@retried
@task
def record_end(document_id: int) -> None:
    """Records how the work on a document has ended, also if it was stopped before it began."""
    end = tandem.current_job().after
    assert end is not None
    Document.objects.filter(pk=document_id).update(state=end.state, reason=end.reason or "")


@app.function(cron="0 3 * * *", timezone="Europe/Berlin")
def clean_up() -> None:
    """Deletes the documents that were stopped or have failed, and all that are older than 30 days."""
    Document.objects.exclude(state__in=["working", "ok"]).delete()
    Document.objects.filter(uploaded__lt=timezone.now() - timedelta(days=30)).delete()
