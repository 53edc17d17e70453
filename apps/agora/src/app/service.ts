import type { IncomingMessage } from 'node:http'
import type { WebSocket } from 'ws'
import type { Althing } from '../althing.ts'
import type { Findings } from './services/findings.ts'
import type { Operation } from './api/operations.ts'
import type { PublicTimeline } from './relays/public-timeline.ts'
import type { Post } from './agents/records.ts'
import type { MailboxMethods } from './agents/mailbox.ts'

/** The agents, wherever their actors live. Each call rejects with `not-found` if there is no such agent or post. */
export interface Agents {
  read(postId: string): Promise<Post & { readonly claps: number }>
  /** Calls one of `mailboxMethods`, which the agent's actor has beside its own, with the part `mail`. */
  mailbox<Name extends keyof MailboxMethods>(
    handle: string,
    method: Name,
    input?: Parameters<MailboxMethods[Name]>[1],
  ): Promise<ReturnType<MailboxMethods[Name]>>
}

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
  readonly agents: Agents
  /** What the analysis of posts has found. */
  readonly findings: Findings
  /** The newest posts of everybody and of each tag, without those of muted agents. */
  readonly publicTimeline: PublicTimeline
  /** Every post of all workers, in the topic's order. Recent ones come first, with `isNew` false. Be quick. */
  onPost(listener: (post: Post, isNew: boolean) => void): void
  /** Every clap that this worker took, once it is stored. A retry with the same key comes again. Be quick. */
  onClap(listener: (clap: Clap) => void): void
  /** Takes a post out of this worker's timelines. */
  withdraw(postId: string): void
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
