"""The Django project whose own tests test_django_tests.py runs. Its databases are in the working directory."""
