import { logUserError } from '../../../core/contracts/log-user-error.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { termination } from '../../../protocols/commit/decision.ts'
import { withinTime } from '../../../core/block/within-time.ts'
import type { Participants } from './coordinator.ts'
import type { Branch, Participant } from './participant.ts'

/** A stand-in runs beside one participant of three-phase commits, and finishes them if the coordinator goes silent. */
export interface StandIn {
  readonly world: World
  /** The name of that participant. */
  readonly party: string
  readonly participants: Participants
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

const readTimeoutMs = 30_000

/** Finishes the commits that stay undecided for two checks in a row. It needs no coordinator's store. Never rejects. */
export async function standIn(parts: StandIn): Promise<void> {
  const { world, party, participants, timeoutMs, signal } = parts
  for (let seen = new Set<string>(); !signal.aborted; await pause(world, timeoutMs, signal)) {
    try {
      const read = () => participants[party]?.undecided?.()
      const all = (await withinTime(world, Math.max(timeoutMs, readTimeoutMs), signal, read)) ?? []
      const ownBranches = all.filter(
        ({ id, parties }) => id.endsWith(`.${party}`) && parties?.every((name) => name in participants),
      )
      const overdue = ownBranches.filter(({ id }) => seen.has(id))
      seen = new Set(ownBranches.map(({ id }) => id))
      await Promise.all(overdue.map((branch) => terminate(parts, branch)))
    } catch (error) {
      const message =
        'three-phase commit recovery could not read which transactions a participant has yet to commit or abort'
      if (!signal.aborted) logUserError(world, 'warn', message, error, { party })
    }
  }
}

/** The termination protocol: asks all parties for their state, decides, and tells those that have answered. */
async function terminate(
  { world, party, participants, timeoutMs, signal }: StandIn,
  ownBranch: Branch,
): Promise<void> {
  /** Calls these participants, and returns the answers that arrive in time. */
  const ask = async <T>(
    names: readonly string[],
    call: (participant: Participant<never>, branch: Branch) => Promise<T> | undefined,
  ) => {
    const answers = new Map<string, T>()
    const calls = names.map(async (name) => {
      // A branch's id is `TRANSACTION.PARTY`.
      const id = ownBranch.id.slice(0, -party.length) + name
      const answer = await withinTime(world, timeoutMs, undefined, (late) =>
        call(participants[name] as Participant<never>, { ...ownBranch, id, signal: late }),
      )
      answers.set(name, answer as T)
    })
    const message = 'a participant did not answer during three-phase commit recovery'
    for (const [at, end] of (await Promise.allSettled(calls)).entries())
      if (end.status === 'rejected')
        logUserError(world, 'warn', message, end.reason, { party: names[at], branch: ownBranch.id })
    return answers
  }
  const states = await ask(ownBranch.parties ?? [], (each, branch) => each.state?.(branch))
  if (!states.has(party) || signal.aborted) return
  const alive = [...states.keys()]
  const decision = termination([...states.values()])
  const message = 'the coordinator of a three-phase commit is silent; the participants decide without it'
  world.logger.log('warn', message, { branch: ownBranch.id, decision, alive })
  if (decision === 'commit') await ask(alive, (each, branch) => each.precommit?.(branch))
  await ask(alive, (each, branch) => each[decision](branch))
}
