// Package tidemark is the client of the event store Tidemark.
//
// Give [Connect] the address of any member. The [Client] finds the others and the leader, continues when a node fails,
// and retries wherever that is safe.
//
//   - [Client.Save] appends events, and [Client.Decide] does so on the condition that the facts it has read still hold.
//   - [Client.Read] and [Client.Subscribe] return the events that match a [Query].
//   - A [Worker] shares the events of a consumer group with other workers.
//   - [Select], [Model] and [Projection] add typed events, decision models and read models.
//   - [Client.Conn] reaches every other method of the API, whose messages are in the package tidemark/v1.
//
// # Contexts and timeouts
//
// A call with all its attempts lasts at most [Options].RequestTimeout, or until the deadline of its context if that is
// earlier. It then returns an [*UnavailableError]. A cancelled call returns the error of its context. In both cases a
// save that may have been written returns an [*OutcomeUnknownError] instead.
package tidemark
