// Detects actors that await each other, by edge chasing (Chandy, Misra and Haas). A method that blocks others sends a
// probe along each call that it awaits. A probe that comes back through a call that the method blocks shows a cycle.
import { callSites } from '../../../core/base/call-sites.ts'
import type { Activation } from '../activation/activation.ts'
import type { Attempt, Attempts } from '../activation/attempts.ts'
import { builtIn, type Request } from '../actor-parts.ts'
import type { Silo } from '../hosting/silo.ts'
import { callCycle } from '../methods/method-errors.ts'
import type { Call } from './call.ts'
import type { Caller } from './caller.ts'

/** The calls that an attempt awaits. */
export interface Waits {
  /** The attempt's name, unique among all processes. */
  readonly name: string
  readonly calls: Map<Call, Caller>
  /** The origins of the probes that the attempt has passed on in this round. */
  readonly origins: Set<string>
}

interface Probe {
  readonly origin: string
  /** The call that the probe follows. */
  readonly serial: string
  readonly path: readonly string[]
  /** True if the call is still at its caller, waiting for a tell that the actor has yet to handle. */
  readonly isHeldBack?: boolean
}

/** The user may be racing a call against a timer, which would end the cycle. So only older calls count. */
const graceMs = 10_000
const roundMs = 900
const maxPath = 64

/** Tracks which methods await which calls, across one client's actor types. It ignores calls under `graceMs`. */
export class CallGraph {
  readonly callers = new Set<Caller>()
  readonly hosts = new Set<Attempts>()
  #roundMs = -Infinity

  /** Starts probes from slow methods that block others, and finds out which calls each slow method awaits. */
  findCycles(nowMs: number): void {
    if (nowMs - this.#roundMs < roundMs) return
    this.#roundMs = nowMs
    const slowByName = new Map<string | null, Attempt>()
    for (const attempt of [...this.hosts].flatMap(({ running }) => [...running])) {
      const { actor, request, sinceMs, ended } = attempt
      if (ended === undefined || nowMs - sinceMs <= graceMs) continue
      const { name, origins } = (attempt.waits ??= waitsOf(`${request?.serial()}@${sinceMs}`, ended))
      slowByName.set(name, attempt)
      origins.clear()
      if (actor.mailbox !== undefined || actor.isStraggler) sendProbes(attempt, name, [])
    }
    for (const caller of slowByName.size === 0 ? [] : this.callers)
      for (const call of caller.calls.unordered())
        call.inspect(graceMs, nowMs, () => {
          const { waits, turn } =
            slowByName.get(awaitingFunctions().find((name) => slowByName.has(name)) ?? null) ?? {}
          const { timeoutMs, signal } = call.options ?? {}
          const endsByItself = timeoutMs !== undefined || (signal !== undefined && signal !== turn?.signal)
          if (!endsByItself) waits?.calls.set(call, caller)
        })
  }
}

/** Handles a probe. It answers true for a cycle, since a call that still waits at its caller must fail there. */
export function answerProbe({ dispatcher }: Silo, actor: Activation | undefined, request: Request): void {
  const { origin, serial, path, isHeldBack = false } = (request.input ?? {}) as Probe
  const isFollowed = (each: Request | undefined): boolean => each?.serial() === serial
  const serving = actor?.attempts.find((each) => isFollowed(each.request))
  const attempt = serving ?? actor?.attempt
  if (actor === undefined || attempt?.waits === undefined || !Array.isArray(path))
    return request.succeed(undefined, undefined)
  const isBlocked =
    serving === undefined && (isHeldBack || actor.isStraggler || actor.mailbox?.some(isFollowed) === true)
  const isCycle = isBlocked && attempt.waits.name === origin && attempt.stop === undefined
  if (isCycle) for (const call of dispatcher.mailboxes.take(actor, isFollowed)) call.refuse(callCycle(path))
  else if (isBlocked || serving !== undefined) sendProbes(attempt, origin, path)
  request.succeed(isCycle, undefined)
}

/** Starts an async function of this name that awaits the attempt. The async stacks of its calls then show that name. */
function waitsOf(name: string, ended: Promise<void>): Waits {
  void Object.defineProperty(async () => await ended, 'name', { value: name })()
  return { name, calls: new Map(), origins: new Set() }
}

function sendProbes({ waits, stop }: Attempt, origin: string, before: readonly string[]): void {
  if (waits === undefined || stop !== undefined) return
  if (waits.origins.has(origin) || before.length >= maxPath) return
  waits.origins.add(origin)
  for (const [call, caller] of waits.calls) {
    if (call.isOver) waits.calls.delete(call)
    if (call.isOver || caller.view === undefined) continue
    const path = [...before, `${caller.type}/${call.id}.${call.method}`]
    const probe: Probe = { origin, serial: call.serial(), path, isHeldBack: call.heldBack !== undefined }
    caller.call(call.id, builtIn.probe, probe, { timeoutMs: graceMs }, true).then(
      (isCycle) => isCycle === true && !call.isOut && call.refuse(callCycle(path)),
      // The next round sends another.
      () => {},
    )
  }
}

// The names of the async functions that await the current one, from V8's async stack trace. An `AsyncLocalStorage`
// would also name a method that has only started a call in the background, and such a cycle finishes.
function awaitingFunctions(): (string | null)[] {
  return callSites().map((site) => site.getFunctionName())
}
