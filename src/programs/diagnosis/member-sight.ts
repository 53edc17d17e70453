import { formatDurationMs } from '../../core/base/duration.ts'
import type { MemberSight } from '../../cluster/node/node-status.ts'
import type { MemberAnswer } from '../../server/diagnosis/member-answer.ts'

/** The worst state in which the members' failure detectors see one member. */
export interface SharedSight {
  readonly sight: MemberSight
  /** The members that report this state. */
  readonly by: readonly number[]
  /** The number of members that report any state. */
  readonly among: number
}

const statesBySeverity = ['alive', 'recovered', 'left', 'degraded', 'suspect', 'failed'] as const

/** Combines the other members' views of one member. Uses its own view if there is no other. */
export function sightAmong(answers: readonly MemberAnswer[], id: number): SharedSight | undefined {
  const all = answers.flatMap(({ id: by, status }) => {
    const sight = status?.members.find((member) => member.id === id)?.seen
    return sight === undefined ? [] : [{ by, sight }]
  })
  const others = all.filter(({ by }) => by !== id)
  const seen = others.length > 0 ? others : all
  const [worst] = seen.toSorted((a, b) => severityOf(b.sight) - severityOf(a.sight))
  if (worst === undefined) return undefined
  const by = seen.filter(({ sight }) => sight.state === worst.sight.state).map((each) => each.by)
  return { sight: worst.sight, by, among: seen.length }
}

/** Formats a state, such as `alive`, `degraded (event-loop)`, `suspect (by 2)` or `failed for 3m`. */
export function shownSight({ state, degraded, suspectedBy = [], forMs }: MemberSight): string {
  if (state === 'degraded') return `degraded (${degraded ?? 'slow'})`
  if (state === 'suspect') return `suspect (by ${suspectedBy.join(', ')})`
  if (state === 'failed' || state === 'recovered') return `${state} for ${formatDurationMs(forMs)}`
  return state
}

function severityOf({ state }: MemberSight): number {
  return statesBySeverity.indexOf(state)
}
