import { loadOptionalPackage } from '../../core/contracts/optional-package.ts'

/** The subset of a `@nats-io/transport-node` connection that Althing uses. */
export interface NatsConnection {
  readonly info?:
    | {
        readonly max_payload: number
        readonly version: string
        readonly server_id?: string
        readonly connect_urls?: readonly string[]
      }
    | undefined
  readonly options?: { readonly inboxPrefix?: string }
  isClosed(): boolean
  closed(): Promise<void | Error>
  close(): Promise<void>
  reconnect(): Promise<void>
  getServer(): string
  status(): AsyncIterable<NatsStatus>
  flush(): Promise<void>
  publish(subject: string, data?: Uint8Array): void
  subscribe(
    subject: string,
    options: { callback: (error: Error | null, message: NatsMessage) => void },
  ): { unsubscribe(): void }
}

export interface NatsStatus {
  readonly type: string
  /** The details of an error event. A permission error includes the subject that was denied. */
  readonly error?: { readonly message?: string; readonly subject?: string }
}

export interface NatsMessage {
  readonly subject: string
  readonly reply?: string
  readonly data: Uint8Array
  readonly headers?: { readonly code: number; readonly description: string; get(name: string): string }
}

/** Options of `connect` of `@nats-io/transport-node`. */
export type NatsConnectionOptions = Readonly<Record<string, unknown>>

export interface NatsTransport {
  connect(options: NatsConnectionOptions): Promise<NatsConnection>
}

/** The subset of `@nats-io/jetstream` that Althing uses. */
export interface JetStreamLibrary {
  jetstream(connection: NatsConnection, options: { timeout: number; domain?: string }): JetStreamClient
  jetstreamManager(
    connection: NatsConnection,
    options: { timeout: number; checkAPI: boolean; domain?: string },
  ): Promise<JetStreamManager>
}

export interface JetStreamClient {
  publish(
    subject: string,
    data: Uint8Array,
    options: PublishOptions,
  ): Promise<{ readonly seq: number; readonly duplicate: boolean }>
}

export interface PublishOptions {
  /** How long to wait for the acknowledgement, in milliseconds. */
  readonly timeout: number
  /** The NATS client's retry limit for this publish. */
  readonly retries: number
  /** The id by which JetStream deduplicates the message. */
  readonly msgID?: string
  /** Publishes only if the subject's or stream's last message has this sequence number. */
  readonly expect?: { readonly lastSubjectSequence: number } | { readonly lastSequence: number }
}

export interface JetStreamManager {
  readonly streams: {
    info(stream: string): Promise<StreamInfo>
    add(config: Readonly<Record<string, unknown>>): Promise<StreamInfo>
    update(stream: string, config: Readonly<Record<string, unknown>>): Promise<StreamInfo>
    delete(stream: string): Promise<boolean>
    list(subject: string): AsyncIterable<StreamInfo>
    names(subject: string): AsyncIterable<string>
    purge(stream: string, options: { seq?: number; filter?: string; keep?: number }): Promise<unknown>
    getMessage(
      stream: string,
      query: { seq: number } | { last_by_subj: string },
    ): Promise<StoredMessage | null>
  }
  readonly consumers: {
    add(stream: string, config: Readonly<Record<string, unknown>>): Promise<{ readonly name: string }>
    delete(stream: string, consumer: string): Promise<boolean>
  }
}

export interface StoredMessage {
  readonly subject: string
  readonly seq: number
  readonly time: Date
  readonly data: Uint8Array
}

export interface StreamInfo {
  readonly created: string
  readonly config: Readonly<Record<string, unknown>> & { readonly num_replicas: number }
  readonly state: { readonly first_seq: number; readonly last_seq: number; readonly bytes: number }
  readonly cluster?: { readonly leader?: string }
}

const version = '3.3.1'
const neededFor = 'the NATS engine'

export async function loadTransport(): Promise<NatsTransport> {
  return await loadOptionalPackage<NatsTransport>(
    '@nats-io/transport-node',
    version,
    neededFor,
    () => import('@nats-io/transport-node'),
  )
}

export async function loadJetStream(): Promise<JetStreamLibrary> {
  return await loadOptionalPackage<JetStreamLibrary>(
    '@nats-io/jetstream',
    version,
    neededFor,
    () => import('@nats-io/jetstream'),
  )
}
