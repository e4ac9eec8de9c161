"""The app whose workers run the tasks."""

import os

import tandem
import tandem.django

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "library.settings")

# The web server has a token with the name library. So its views, the tasks and all schedules have one owner.
app = tandem.App("library", owner="library", workers=2, queue_timeout=5)
tandem.django.setup(app)
