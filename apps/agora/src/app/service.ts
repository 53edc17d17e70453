import type { IncomingMessage } from 'node:http'
import type { WebSocket } from 'ws'
import type { ActorHostOptions, Althing } from '../althing.ts'
import type { Findings } from './services/findings.ts'
import type { Operation } from './api/operations.ts'
import type { Post } from './agents/records.ts'
import type { Agora } from './agents/agora.ts'
import type { EventLog } from './relays/event-log.ts'
import type { Relays } from './relays/relays.ts'

export interface Clap {
  readonly post: string
  readonly by: string
  /** Of the post, with this one. */
  readonly claps: number
}

/** What a worker gives each service. */
export interface ServiceContext {
  readonly althing: Althing
  readonly workerId: string
  readonly agents: Agora
  /** What the analysis of posts has found. */
  readonly findings: Findings
  readonly log: EventLog
  readonly relays: Relays
  /** For a service that hosts actors of its own. */
  readonly hostOptions: ActorHostOptions
  /** Every post of the agents that this worker hosts, once it is published. Be quick. */
  onPost(listener: (post: Post) => void): void
  /** Every clap that this worker took, once it is stored. A retry with the same key comes again. Be quick. */
  onClap(listener: (clap: Clap) => void): void
  readonly logError: (error: unknown) => void
  /** Aborts when the worker stops, after its last request and before {@link Service.close}. */
  readonly signal: AbortSignal
}

export interface Service {
  readonly operations: readonly Operation[]
  /** WebSockets that anybody may open, by path. */
  readonly sockets?: Readonly<Record<string, (socket: WebSocket, request: IncomingMessage) => void>>
  close?(): Promise<void>
}

/** Returns at once, so that a worker starts even while the store is away. Slow work goes on in the background. */
export type StartService = (context: ServiceContext) => Service
