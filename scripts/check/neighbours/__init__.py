"""The servers, faults and judges of check-neighbours.py."""
