"""The background work. No task looks for a Stop flag, because a cancel interrupts it."""

import os
import time
from datetime import timedelta
from itertools import batched
from uuid import UUID, uuid5

from django.db.models import Sum
from django.tasks import task
from django.utils import timezone

import tandem
from tandem.django import options

from .models import Digest, Document, Page
from .work import app

LINES_PER_PAGE = 20

retried = options(retries=3)


@retried
@task
def split(document_id: int) -> None:
    """Queues a task for each page, and a chain after them. A second attempt uses the same ids, and adds none."""
    document = Document.objects.get(pk=document_id)
    counts = []
    for number, lines in enumerate(batched(document.text.splitlines(), LINES_PER_PAGE), start=1):
        page, _ = document.pages.get_or_create(number=number, text="\n".join(lines))
        counts.append(options(count_words, id=page.run_id).enqueue(page.pk))
    own = UUID(document.run_id)
    total = options(add_up, after=counts, id=uuid5(own, "add")).enqueue()
    saved = options(save_total, after=total, id=uuid5(own, "save")).enqueue(document_id)
    options(handle_error, after=saved, after_any=True, id=uuid5(own, "error")).enqueue(document_id)


@retried
@task
def count_words(page_id: int) -> int:
    """Counts the words of a page, and reports its progress."""
    page = Page.objects.get(pk=page_id)
    print(f"process {os.getpid()} reads page {page.number} of document {page.document_id}", flush=True)
    if "\N{REPLACEMENT CHARACTER}" in page.text:
        raise tandem.NoRetry(f"page {page.number} is not UTF-8")
    words = page.text.split()
    for done, word in enumerate(words, start=1):
        time.sleep(0.1)  # In place of slow work, such as text recognition.
        tandem.current_job().progress(done, len(words), word)
    page.words = len(words)
    page.save()
    return page.words


@retried
@task
def add_up() -> int:
    """Is the fan-in: it begins when all pages are counted, and reads their results."""
    return sum(tandem.current_job().after.results)


@retried
@task
def save_total(document_id: int) -> None:
    """Stores the result of the step before it."""
    Document.objects.filter(pk=document_id).update(words=tandem.current_job().after.result)


@retried
@task
def handle_error(document_id: int) -> None:
    """Stores the first error of the chain, if it has one. The steps after that error have not run."""
    if error := tandem.current_job().after.error:
        Document.objects.filter(pk=document_id).update(error=error.args[0])  # str would add the traceback.


@retried
@task
def record_end(document_id: int) -> None:
    """Records how the work on a document has ended, also if it was stopped before it began."""
    end = tandem.current_job().after
    assert end is not None
    Document.objects.filter(pk=document_id).update(state=end.state, reason=end.reason or "")


@retried
@task
def send_digest(reader_id: int) -> None:
    """Tells a reader how many words the library has. All attempts have the same tick, so they make one digest."""
    tick = tandem.current_job().tick or timezone.now()  # `tandem schedule run` gives none.
    total = Document.objects.aggregate(words=Sum("words", default=0))
    Digest.objects.get_or_create(reader_id=reader_id, time=tick, defaults=total)


@app.function(cron="0 3 * * *", timezone="Europe/Berlin")
def clean_up() -> None:
    """Deletes the documents that were stopped or have failed, and all that are older than 30 days."""
    Document.objects.exclude(state__in=["working", "ok"]).delete()
    Document.objects.filter(uploaded__lt=timezone.now() - timedelta(days=30)).delete()
