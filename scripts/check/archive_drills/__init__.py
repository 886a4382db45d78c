"""The drills of check-archive.py."""
