"""The tables of what readers with a backlog cost."""
