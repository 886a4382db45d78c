"""Random erasures, snapshots and scrubs on real nodes. `check.py` runs them."""
