import os

import handlers
import tandem
import tandem.django
from django.conf import settings
from django.tasks import task

settings.configure(TASKS={"default": {"BACKEND": "tandem.django.Backend", "OPTIONS": {"app": "django_app.app"}}})
app = tandem.App(os.environ["POOL"], workers=8, fork=True, start_timeout="3m")
tandem.django.setup(app)


@task
def react(cause, reaction, prefix):
    return handlers.react(cause, reaction, prefix)
