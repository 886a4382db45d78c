"""Orders with a payment deadline, a read model in PostgreSQL, and the erasure of a customer's personal data."""
