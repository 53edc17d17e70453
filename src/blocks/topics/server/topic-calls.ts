// The requests of the protocol method `topics`, whose body is `[verb, index, topic, ...]`. The node's replica of
// group 1 must have reached `index`, so that a client finds the topics that it knows of.
export const topicVerbs = {
  /** Followed by the settings. Replies `[index, isNew]`. */
  create: 1,
  /** Replies `[index]`. */
  remove: 2,
  /** Replies `[index, settings]`, for each topic that the caller may read or write. */
  list: 3,
  /**
   * Followed by the partition and a request for `PartitionHost.ask`. Replies with bytes.
   * A node that is not the leader answers `unavailable`, with the address to try in `details.ask`.
   */
  ask: 4,
} as const

/** The method's number in the client protocol. */
export const topicMethod = 14

/** The name of a partition's replication group. Operators cannot give a group such a name. */
export function partitionGroupName(topic: string, partition: number): string {
  return `topic:${topic}:${partition}`
}

/** The topic that a replication group is a partition of, or `undefined` for any other group. */
export function topicOfGroup(name: string): string | undefined {
  return /^topic:(.+):\d+$/.exec(name)?.[1]
}
