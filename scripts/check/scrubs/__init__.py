"""The parts of check-scrubs.py."""
