import { AlthingError, invalidArgument } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { checkedName } from '../../../core/block/names.ts'
import { declareInTransaction } from '../../../core/messages/types/declare-in-transaction.ts'
import { declareType } from '../../../core/messages/types/declared-types.ts'
import {
  MessageType,
  type MessageTypeOptions,
  type TypedData,
} from '../../../core/messages/types/message-type.ts'
import type { JoinedLog } from '../sql-log.ts'
import type { TopicAccess } from '../topic-access.ts'

/** The event types by name, each with its schema, version, and upgrades from older versions. */
export type EventTypes = Readonly<Record<string, MessageTypeOptions<unknown>>>

/** An event to append. */
export type NewEvent<Types extends EventTypes> = {
  [Type in keyof Types & string]: {
    /** The name of one of the event store's `types`. */
    readonly type: Type
    /** The payload. */
    readonly data: Types[Type] extends MessageTypeOptions<infer Data> ? Data : never
  }
}[keyof Types & string]

/** A stored event, with its data upgraded to the current version of its type. */
export type StreamEvent<Types extends EventTypes> = NewEvent<Types> & {
  /** The name of the stream that the event belongs to. */
  readonly stream: string
  /** The event's position in its stream, from 1. */
  readonly version: number
  /** The idempotency key of the append that stored the event. */
  readonly id: string
  /** When the event was appended, in Unix milliseconds by the writer's clock. */
  readonly timeMs: number
}

/** The events of one append, which are stored as one message of the topic. */
export interface Append {
  readonly stream: string
  /** The stream version of the first event. */
  readonly version: number
  readonly id: string
  readonly timeMs: number
  readonly events: readonly TypedData[]
}

export function lastVersionOf({ version, events }: Append): number {
  return version + events.length - 1
}

/** Validates events on write and upgrades them on read. Each event type is the message type `TOPIC.TYPE`. */
export class EventCodec<Types extends EventTypes> {
  readonly #types = new Map<string, MessageType>()
  readonly #declared = new Set<MessageType>()
  readonly #parts: Pick<TopicAccess, 'store' | 'world'>

  constructor(parts: Pick<TopicAccess, 'store' | 'world'>, topic: string, types: Types) {
    const isObject = typeof types === 'object' && types !== null && !Array.isArray(types)
    if (!isObject || Object.keys(types).length === 0)
      throw invalidArgument('types', types, 'an object with at least one event type')
    this.#parts = parts
    for (const [name, options] of Object.entries(types)) {
      assertKnownOptions(options, ['schema', 'version', 'from'])
      this.#types.set(name, new MessageType(`${topic}.${checkedName('type', name)}`, options))
    }
  }

  /** Throws `invalid-argument`, or `conflict` where a type has changed without a new version. */
  async encode(
    events: readonly NewEvent<Types>[],
    call: CallOptions,
    joined?: JoinedLog,
  ): Promise<TypedData[]> {
    if (!Array.isArray(events)) throw invalidArgument('events', events, 'a list of events')
    const encoded: TypedData[] = []
    const undeclared = new Set<MessageType>()
    for (const event of events as readonly NewEvent<Types>[]) {
      const type = this.#types.get(event?.type)
      if (type === undefined)
        throw invalidArgument('type', event?.type, `one of ${[...this.#types.keys()].join(', ')}`)
      encoded.push({ ...(await type.encode(event.data)), type: event.type })
      if (!this.#declared.has(type)) undeclared.add(type)
    }
    for (const type of undeclared) {
      if (joined === undefined) await declareType(this.#parts.store, type, call)
      const isDeclared =
        joined === undefined ||
        (await declareInTransaction(this.#parts, type, async (key) => (await joined.key(key))?.value))
      if (isDeclared) this.#declared.add(type)
    }
    return encoded
  }

  /** Returns the events after version `after`. Throws `incompatible-peer` for an unknown type or type version. */
  async decode(append: Append, after: number): Promise<StreamEvent<Types>[]> {
    const { stream, id, timeMs } = append
    const decoded = []
    for (const [i, { type: name = '', ...stored }] of append.events.entries()) {
      const version = append.version + i
      if (version <= after) continue
      const type = this.#types.get(name)
      if (type === undefined) throw unknownType(name, stream, version)
      decoded.push({ type: name, data: await type.decode(stored), stream, version, id, timeMs })
    }
    return decoded as StreamEvent<Types>[]
  }
}

function unknownType(type: string, stream: string, version: number): AlthingError {
  const message = `event ${version} of stream ${stream} has the type ${type}, which this program does not know: add it to types`
  return new AlthingError('incompatible-peer', message, {
    outcome: 'none',
    retryable: true,
    details: { type, stream, version },
  })
}
