// What the engine uses of `kafkajs`: its connections, logins and the codecs of Kafka's requests. Its producer and consumer cannot read a partition without joining a group, and
// repeat requests by themselves. These modules are not its documented interface, so the package is wanted in exactly one version; see `docs/decisions/0030-kafka-through-kafkajs.md`.
import { loadOptionalPackage } from '../../../../core/contracts/optional-package.ts'

export interface Protocol {
  readonly request: unknown
  readonly response: { decode(bytes: Buffer): Promise<unknown> }
}

export interface Connection {
  readonly socket?: { destroy(error?: Error): void }
  readonly requestQueue: { readonly pending: readonly unknown[]; scheduleCheckPendingRequests(): void }
  isConnected(): boolean
  send(protocol: { readonly request: unknown; readonly response: unknown }): Promise<unknown>
}

export interface Broker {
  readonly connectionPool: { readonly pool: readonly [Connection] }
  /** Also learns the broker's versions, and logs in. */
  connect(): Promise<void>
  lookupRequest(key: number, definition: unknown): (fields: object) => Protocol
}

export interface Decoder {
  readonly buffer: Buffer
  readonly offset: number
  readInt16(): number
  readInt32(): number
  readInt64(): { toString(): string }
  readString(): string | null
  readAll(): Buffer
}

export interface DecodedBatch {
  readonly firstOffset: string
  readonly lastOffsetDelta: number
  readonly producerId: string
  readonly inTransaction: boolean
  readonly isControlBatch: boolean
  readonly records: readonly {
    readonly offset: string
    readonly timestamp: string
    readonly key: Buffer | null
    readonly value: Buffer | null
    /** A list where the name is repeated, or is that of a member of every object. */
    readonly headers: Readonly<Record<string, Buffer | null | readonly unknown[]>>
  }[]
}

export interface KafkaLibrary {
  readonly Broker: new (options: object) => Broker
  readonly ConnectionPool: new (options: object) => unknown
  readonly Decoder: new (bytes: Buffer) => Decoder
  readonly socketFactory: () => unknown
  readonly loggers: { createLogger(options: object): unknown }
  readonly apiKeys: Readonly<Record<string, number>>
  readonly protocol: { readonly requests: Readonly<Record<string, unknown>> }
  readonly errors: { readonly errorCodes: readonly { readonly code: number; readonly message: string }[] }
  readonly fetchRequest: (fields: object) => unknown
  readonly decodeBatch: (decoder: Decoder) => Promise<DecodedBatch>
  readonly crc32c: (bytes: Buffer) => number
}

/** Each by its full name, so that bundlers find it. They have no types. */
const modules: Readonly<Record<keyof KafkaLibrary, () => Promise<{ readonly default: unknown }>>> = {
  Broker: () => import('kafkajs/src/broker/index.js' as string),
  ConnectionPool: () => import('kafkajs/src/network/connectionPool.js' as string),
  Decoder: () => import('kafkajs/src/protocol/decoder.js' as string),
  socketFactory: () => import('kafkajs/src/network/socketFactory.js' as string),
  loggers: () => import('kafkajs/src/loggers/index.js' as string),
  apiKeys: () => import('kafkajs/src/protocol/requests/apiKeys.js' as string),
  protocol: () => import('kafkajs/src/protocol/requests/index.js' as string),
  errors: () => import('kafkajs/src/protocol/error.js' as string),
  fetchRequest: () => import('kafkajs/src/protocol/requests/fetch/v4/request.js' as string),
  decodeBatch: () => import('kafkajs/src/protocol/recordBatch/v0/decoder.js' as string),
  crc32c: () => import('kafkajs/src/protocol/recordBatch/crc32C/crc32C.js' as string),
}

/** Rejects with `not-found` and how to install the package. */
export async function loadKafkaLibrary(): Promise<KafkaLibrary> {
  return await loadOptionalPackage('kafkajs', '2.2.4', 'the engine of Kafka', async () => {
    const library: Record<string, unknown> = {}
    for (const [name, load] of Object.entries(modules)) library[name] = (await load()).default
    return library as unknown as KafkaLibrary
  })
}
