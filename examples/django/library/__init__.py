"""A Django application that counts the words of documents in the background."""
