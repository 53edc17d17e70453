import { grouped } from '../../../core/base/grouped.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { hasKeys } from '../../../core/block/range-pages.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import type { TopicAccess } from '../topic-access.ts'
import type { TopicMessage } from '../topic-types.ts'
import type { Append } from './event-types.ts'
import type { Streams } from './streams.ts'

type Message = TopicMessage<Append>

/** Beyond this, the links are forgotten and read again. */
const maxLinks = 1_000_000

/**
 * A store that was rewound without its log gives the versions of its lost events to new ones. A projection would apply the
 * lost events, and take the new ones for repeats. The store decides, so this drops the appends that it does not know.
 */
export class OrphanFilter {
  readonly #streams: Streams
  readonly #access: TopicAccess
  readonly #prefix: string
  /** `OFFSET/STREAM` of appends that are still to come, so that a rebuild walks each stream once. */
  readonly #linked = new Set<string>()

  constructor(streams: Streams, access: TopicAccess, prefix: string) {
    this.#streams = streams
    this.#access = access
    this.#prefix = prefix
  }

  async filter(messages: readonly Message[], call: CallOptions): Promise<readonly Message[]> {
    if ((await this.#access.catalog.log()).place === undefined) return messages
    if (this.#linked.size > maxLinks) this.#linked.clear()
    const orphans = new Set<Message>()
    let answer: Promise<boolean> | undefined
    const once = () => (answer ??= this.#mayHaveLostStreams(call))
    await Promise.all(
      [...grouped(messages, ({ data }) => data.stream).values()].map(async (ofStream) => {
        for (const message of ofStream) if (!(await this.#isKnown(message, once, call))) orphans.add(message)
      }),
    )
    if (orphans.size > 0)
      this.#access.world.logger.log(
        'warn',
        'a projection skipped events that the store lost in a failover or restore',
        { topic: messages[0]?.topic, appends: orphans.size },
      )
    return messages.filter((message) => !orphans.has(message))
  }

  /** A store without streams only reads those of another. */
  async #mayHaveLostStreams(call: CallOptions): Promise<boolean> {
    const { store } = this.#access
    if ((await store.incarnation?.())?.mayHaveLostWrites !== true) return false
    return await hasKeys(store, prefixRange(`${this.#prefix}heads/`), call)
  }

  async #isKnown(
    { offset, data: { stream, version, id } }: Message,
    mayHaveLostStreams: () => Promise<boolean>,
    call: CallOptions,
  ): Promise<boolean> {
    if (this.#linked.delete(`${offset}/${stream}`)) return true
    const head = await this.#streams.head(stream, call)
    if (head.version === 0) return !(await mayHaveLostStreams())
    for (const [, at] of (await this.#streams.blocksAfter(head, version - 1, call)).flat())
      if (at >= offset) this.#linked.add(`${at}/${stream}`)
    if (this.#linked.delete(`${offset}/${stream}`)) return true
    // It may be pending, or have been published twice.
    const known = await this.#streams.appendAfter(head, version - 1, call)
    return known?.id === id && known.version === version
  }
}
