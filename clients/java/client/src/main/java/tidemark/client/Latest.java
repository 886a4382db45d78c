package tidemark.client;

/** Facts of which only the latest match of each criterion is read. */
record Latest(Query query) implements Facts {
  static Query queryOf(Facts facts) {
    if (facts instanceof Folding.Definition<?> cached) {
      return cached.query();
    }
    return facts instanceof Latest latest ? latest.query : (Query) facts;
  }
}
