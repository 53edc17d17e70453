/** How a load process reaches a topic. `file:` stands for a folder of its own. */
export interface TopicTarget {
  readonly kind: 'althing' | 'redis' | 'nats' | 'kafka' | 'postgres'
  readonly url: string
  /** Of a stream of NATS. */
  readonly replicas?: number
}

/** One topic with one partition, as its users' clients use it. */
export interface TopicDriver {
  /** Resolves when the message is acknowledged. */
  publish(message: Uint8Array): Promise<unknown>
  /** Resolves when all are acknowledged. */
  publishMany(messages: readonly Uint8Array[]): Promise<unknown>
  /** Takes the next `count` messages as the one member of a group, and commits after each batch. */
  consume(count: number, handle: (message: Uint8Array) => void): Promise<void>
  /** Removes the topic too. */
  close(): Promise<void>
}

/** The peers take so many messages at once: about what one read of ours brings. */
export const readCount = 4_000
