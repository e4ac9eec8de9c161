"""The pages that start, show, stop and schedule the work."""

from contextlib import suppress

from django.http import HttpRequest, HttpResponse, HttpResponseBadRequest
from django.shortcuts import get_object_or_404, redirect, render
from django.views.decorators.http import require_POST

import tandem
from tandem.django import options, schedule, unschedule

from .models import Document, Reader
from .tasks import record_end, send_digest, split


def index(request: HttpRequest) -> HttpResponse:
    rows = {"documents": Document.objects.order_by("-uploaded"), "readers": Reader.objects.order_by("name")}
    return render(request, "index.html", rows)


@require_POST
def upload(request: HttpRequest) -> HttpResponse:
    file = request.FILES.get("file")
    if file is None:
        return HttpResponseBadRequest("Choose a text file.")
    document = Document.objects.create(name=file.name, text=file.read().decode(errors="replace"))
    # The row is committed here. Inside a transaction, enqueue with transaction.on_commit.
    try:
        options(split, id=document.run_id).enqueue(document.pk)
        options(record_end, after_tree=document.run_id, after_any=True).enqueue(document.pk)
    except tandem.Error as error:
        with suppress(tandem.Error), tandem.Client() as client:  # The first run may have been queued.
            client.cancel(document.run_id, "the upload has failed", tree=True)
        Document.objects.filter(pk=document.pk).update(state="error", reason=str(error))
        return HttpResponse(f"The work could not be queued: {error}", "text/plain", status=503)
    return redirect(show, document.pk)


def show(request: HttpRequest, pk: int) -> HttpResponse:
    document = get_object_or_404(Document, pk=pk)
    with tandem.Client() as client:
        runs = {run.id: run for run in client.runs(tree=document.run_id, limit=1000)}
    pages = [(page, runs.get(page.run_id)) for page in document.pages.order_by("number")]
    return render(request, "document.html", {"document": document, "pages": pages})


@require_POST
def stop(request: HttpRequest, pk: int) -> HttpResponse:
    document = get_object_or_404(Document, pk=pk)
    try:
        with tandem.Client() as client:
            client.cancel(document.run_id, "the user pressed Stop", tree=True)
    except tandem.NotFound:  # A local cluster forgets its runs when it stops.
        Document.objects.filter(pk=pk, state="working").update(state="lost")
    return redirect(show, pk)


@require_POST
def subscribe(request: HttpRequest) -> HttpResponse:
    """Adds or replaces the schedule of a reader. Without times, it removes that."""
    name, cron = request.POST.get("name"), request.POST.get("cron", "")  # A real site takes the name from its login.
    if not name:
        return HttpResponseBadRequest("Give your name.")
    reader, _ = Reader.objects.get_or_create(name=name)
    try:
        if cron:
            schedule(send_digest, f"digest-{reader.pk}", cron, reader.pk)
        else:
            unschedule(send_digest, f"digest-{reader.pk}")
    except tandem.Error as error:
        status = 400 if isinstance(error, tandem.BadRequest) else 503
        return HttpResponse(f"The schedule could not be changed: {error}", "text/plain", status=status)
    Reader.objects.filter(pk=reader.pk).update(cron=cron)
    return redirect(index)
