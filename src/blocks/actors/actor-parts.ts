// The types, limits and names that actors' callers and hosts share. A tell is a one-way call that is stored first.
import type { OpenHome } from '../../core/block/operation.ts'
import type { LeaseParts } from '../../core/block/store-parts.ts'
import { beginOperation, type Operation } from '../../core/contracts/tracing.ts'
import type { TopicService } from '../topics/topic-service.ts'
import type { ActorKind } from './actor-kind.ts'
import { type CallGraph } from './calling/call-cycles.ts'
import { type SentTells } from './calling/sent-tells.ts'
import { type Suspects } from './delivery/crash-guard.ts'
import type { Store } from '../../core/contracts/store.ts'

/** The dependencies of one actor type's callers and hosts. */
export interface ActorParts extends LeaseParts {
  readonly openHome?: OpenHome | undefined
  readonly program: string
  readonly kind: ActorKind
  readonly client: ClientState
  readonly topics?: (() => TopicService) | undefined
  /** True for a host that has restarted during a shutdown. It serves calls, but starts no tells or timers. */
  readonly isStandIn?: boolean
}

/** State that all actor types on one store client share. The fields are set when their code loads. */
export interface ClientState {
  callGraph?: CallGraph
  suspects?: Suspects
  /** By actor type. */
  sentTells?: Map<string, SentTells>
}

/** Keyed by the store that the user passes in, because several services may be created on the same one. */
const clientStates = new WeakMap<Store, ClientState>()

export function clientStateOf(store: Store): ClientState {
  if (!clientStates.has(store)) clientStates.set(store, {})
  return clientStates.get(store) as ClientState
}

/** A call or a tell on its way through a host. It gets exactly one of `succeed`, `fail`, `refuse` and `again`. */
export interface Request {
  /** True while a caller in this process waits. That caller gets the method's own error, with its stack. */
  readonly isAwaitedHere?: boolean
  /** True for a call from another process, whose answer can be lost on the way. */
  readonly isRemote?: boolean
  /** Names the calling process. A tell has none. */
  readonly caller?: string | undefined
  readonly id: string
  readonly method: string
  readonly input: unknown
  /** The user's idempotency key. */
  readonly key: string | undefined
  /** The caller's own `keepKeysFor`, which the host's definition may lack. */
  readonly keepMs?: number | undefined
  /** True for a resend whose earlier attempt may have taken effect. */
  readonly isRepeat: boolean
  /** On the monotonic clock. The method does not start after this time. */
  readonly deadlineMs: number
  /** For a tell: its key in the store, which is deleted with the method's changes. */
  readonly mailKey?: string
  /** For a tell or timer: returns a request that records this failure and runs next. Without one, it is retried. */
  readonly afterFailure?: ((error: unknown) => Request | undefined) | undefined
  /** For a keyed tell: returns a request that only deletes the tell, because a call has done its work. */
  readonly asRepeat?: (() => Request) | undefined
  /** For a timer: called when it has to wait for another method of its actor, or for a slow `wake`. */
  readonly waits?: (() => void) | undefined
  /** For a tell: how many tells in a row have carried its trace. */
  readonly hops?: number | undefined
  /** The call's span, if the caller is traced. */
  readonly operation?: Operation | undefined
  /** Notifies a local call that it has joined or left the scheduler's queue. */
  waitIn?(scheduler: { readonly isPaused: boolean } | undefined): void
  /** An id that is unique among the calls of all processes. */
  serial(): string
  /** Starts the method, in the caller's trace if there is one. */
  around(work: () => unknown): unknown
  /** `json` is the serialized result, if the host already has it. */
  succeed(result: unknown, json: string | undefined): void
  /** The method threw. */
  fail(error: unknown): void
  /** The method did not run, or its changes were not stored. */
  refuse(error: unknown): void
  /** The actor is not on this host, or not yet. The sender should try again. */
  again(mayBeStored: boolean): void
}

export const actorLimits = {
  /** The longest call that can rely on its receipt: a resend must arrive while that receipt exists. */
  maxTimeoutMs: 60_000,
  /** A host hangs up on a caller that was silent for this long, so no request is older than this. */
  maxSilenceMs: 10_000,
  receiptMs: 75_000,
  /** How long an actor waits for a cancelled method that ignores its signal. */
  unwindMs: 5_000,
  /** The most unanswered calls of one caller, and of one host. */
  callsMax: 100_000,
  /** The most calls that wait for one actor. */
  maxMailbox: 10_000,
  /** The most keys that one call writes. */
  keysMax: 20_000,
  maxUnstoredBytes: 64 * 1024 * 1024,
} as const

/** Methods that every actor has. Users' names cannot contain control characters. */
export const builtIn = {
  cancel: '\bcancel',
  destroy: '\bdestroy',
  ended: '\bended',
  fireTimer: '\btimer',
  recordFailure: '\brecordFailure',
  probe: '\bprobe',
  redo: '\bredo',
  skipTime: '\bskipTime',
} as const

/** A method's name for messages. */
export function shownMethod(method: string): string {
  return method.replace('\b', '')
}

/** Like `traceOperation`, but the work's promise gets only one handler, so that `CallGraph` sees who awaits it. */
export function traceInChain(span: Parameters<typeof beginOperation>[0], work: () => unknown): unknown {
  const operation = beginOperation(span)
  if (operation === undefined) return work()
  let chained: Promise<unknown> | undefined
  const succeeded = (value: unknown): unknown => {
    operation.end('succeeded')
    return value
  }
  const failed = (error: unknown): never => {
    operation.end('failed', error)
    // As in `traceOperation`, the span counts as a handler of the rejection.
    chained?.catch(() => {})
    throw error
  }
  try {
    const result = operation.run(work)
    if (result instanceof Promise) chained = result.then(succeeded, failed)
    return chained ?? succeeded(result)
  } catch (error) {
    return failed(error)
  }
}

/** The prefix of the key that is generated for a call which may outlast its receipt. */
export const longCallMark = `\b${'0'.repeat(32)}.`
