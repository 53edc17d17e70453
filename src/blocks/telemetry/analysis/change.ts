// Turns a `Shift`, the result of a statistical test in shifts.ts, into a `Change` for the user, with a sentence.
import { formatDurationMs } from '../../../core/base/duration.ts'
import { sum } from '../../../core/base/sum.ts'
import { type Cause, largeResponseOf, type Wait } from './bottleneck.ts'
import { type Observation, traitsOf } from './observations.ts'
import type { Shift, Side } from './shifts.ts'
import { chanceOf, median, tally } from './statistics.ts'

export const changeKinds = ['slower', 'repeated', 'retried', 'frequent', 'failing'] as const

/** One window's figures: the traces compared, those that show the change, and a request's median time and calls. */
type Measure = Readonly<Record<'traces' | 'affected' | 'ms' | 'calls', number>>

/** A cause that differs between two windows, with its evidence. */
export interface Change extends Wait {
  readonly change: (typeof changeKinds)[number]
  readonly service: string
  readonly routes: readonly string[]
  /** `NAME=VALUE` of the attribute or instance that sets the affected requests apart. */
  readonly where?: string | undefined
  readonly error?: string | undefined
  /** The size of the response, if it has become large. */
  readonly response?: string | undefined
  readonly before: Measure
  readonly after: Measure
  readonly traceId: string
  readonly sentence: string
}

/** A change before it has been put into words. */
export type Finding = Omit<Change, 'sentence'>

/** A statement about the affected requests must hold for at least this fraction of them. */
const majority = 0.8
/** A call counts as repeated, as in an N+1 loop, from this many times per request. */
const minRepeats = 3
/** The subject of a change that concerns a server as a whole. */
export const mostCalls = 'most calls'

export function changeOf(shift: Shift): Finding {
  const { affected, before, after } = shift
  // The request with the median time stands for all that are affected.
  const byTime = affected.toSorted((a, b) => a.ms - b.ms)
  const { kind, subject, span, callee } = byTime[Math.floor(byTime.length / 2)] as Observation
  const commonError = tally(affected.flatMap(({ errors }) => errors)).find(
    ([, n]) => n >= affected.length / 2,
  )
  const [by = '', count = 0] = tally(affected.map((each) => each.by))[0] ?? []
  const services = callee === undefined ? span.service : `${span.service} and ${callee}`
  const isBusy = sum(affected.map(({ busyMs }) => busyMs)) > sum(affected.map(({ ms }) => ms)) / 2
  return {
    change: kindOf(shift),
    kind: isBusy && shift.test === 'time' ? 'work' : kind,
    subject,
    by: count >= majority * affected.length || !by.startsWith(span.service) ? by : services,
    ms: shift.addedMs,
    service: span.service,
    routes: tally(affected.map(({ route }) => route)).map(([route]) => route),
    where: distinguishingTrait(shift),
    error: commonError?.[0],
    response: largeResponseIn(before) === undefined ? largeResponseIn(affected) : undefined,
    before: { traces: before.length, affected: shift.affectedBefore, ...mediansOf(before) },
    after: { traces: after.length, affected: affected.length, ...mediansOf(affected) },
    traceId: span.traceId,
    spanId: span.spanId,
  }
}

function mediansOf(side: Side): Pick<Measure, 'ms' | 'calls'> {
  return { ms: median(side.map(({ ms }) => ms)), calls: median(side.map(({ calls }) => calls)) }
}

/** The size of a large response, if at least a fifth of the observations have one. */
function largeResponseIn(side: Side): string | undefined {
  const sizes = side.flatMap(({ span }) => largeResponseOf(span) ?? [])
  return sizes.length >= side.length / 5 ? sizes[0] : undefined
}

function kindOf({ test, affected, before }: Shift): Change['change'] {
  const usualCalls = Math.max(1, mediansOf(before).calls)
  const isMostly = (holds: (each: Observation) => boolean): boolean =>
    affected.filter(holds).length > affected.length / 2
  if (isMostly(({ calls, errors }) => calls > usualCalls && errors.length > 0)) return 'retried'
  if (test === 'errors') return 'failing'
  if (isMostly(({ calls }) => calls >= Math.max(minRepeats, 2 * usualCalls))) return 'repeated'
  return test === 'calls' ? 'frequent' : 'slower'
}

/**
 * Finds a trait, as `NAME=VALUE`, that most affected requests have and the others lack. The others are those of the
 * later window, or else of the earlier one, which reveals a new version.
 */
function distinguishingTrait({ affected, before, after }: Shift): string | undefined {
  const isAffected = new Set(affected.map(({ request }) => request))
  const routes = new Set(affected.map(({ route }) => route))
  const common = tally(affected.flatMap(traitsOf)).filter(([, count]) => count >= majority * affected.length)
  for (const side of [after, before]) {
    const others = side.filter(({ request, route }) => routes.has(route) && !isAffected.has(request))
    const counts = new Map(tally(others.flatMap(traitsOf)))
    const found = common.find(([trait, count]) => {
      const otherCount = counts.get(trait) ?? 0
      return (
        otherCount <= (1 - majority) * others.length &&
        chanceOf(count, affected.length, otherCount, others.length) < 1e-3
      )
    })
    if (found !== undefined) return found[0]
  }
  return undefined
}

export function sentenceOf(change: Finding): string {
  const { routes, where, before, after } = change
  const named = routes.length > 3 ? `${routes.length} routes` : routes.join(', ')
  const evidence = `${after.affected} of ${after.traces} traces, against ${before.affected} of ${before.traces} before`
  const isHandler = change.kind === 'unexplained' && change.change === 'failing'
  const name = isHandler ? `The code of ${change.subject} on ${change.by}` : nameOf(change)
  const size = change.response === undefined ? '' : `, and now returns ${change.response}`
  return `${name} ${predicateOf(change)}${size}. It affects ${named}${where === undefined ? '' : ` where ${where}`} (${evidence}).`
}

function predicateOf({ change, before, after, error = 'various errors' }: Finding): string {
  const timeOf = ({ ms }: Measure): string => (ms < 1 ? 'under 1ms' : formatDurationMs(ms))
  const times =
    before.ms === 0 || after.ms < 1 ? timeOf(after) : `${timeOf(after)}, up from ${timeOf(before)}`
  const calls = `${after.calls === 1 ? 'once' : `${after.calls} times`} per request, up from ${before.calls}`
  return {
    slower: `takes ${times}`,
    repeated: `is repeated ${calls}, as in an N+1 loop, and takes ${times}`,
    retried: `is retried after ${error}: it runs ${calls}`,
    frequent: `runs ${calls}, and takes ${times}`,
    failing: `fails with ${error}`,
  }[change]
}

function nameOf({ kind, subject, by }: Cause): string {
  return {
    lock: `The wait for ${subject}${by === '' ? '' : `, which ${by} held,`}`,
    queue: `The backlog of ${subject}`,
    loop: `The wait for the blocked event loop of ${by}`,
    disk: `The disk of ${by}`,
    leader: 'The wait for a leader',
    retry: `The back-off of ${subject} on ${by}`,
    query:
      subject === mostCalls
        ? `Nearly every kind of call to ${by}`
        : `The call ${subject}${by === '' ? '' : ` to ${by}`}`,
    network: `The call ${subject} over the link of ${by}`,
    work: `The CPU work of ${by} in ${subject}`,
    mailbox: `The wait in the mailbox for ${subject}`,
    limit: `The wait for a limit of ${subject}`,
    sleep: `The sleep ${subject} of ${by}`,
    signal: `The wait of ${by} for the signal ${subject}`,
    pool: `The wait for ${subject} to ${by}`,
    unexplained: `The untraced part of ${subject} on ${by}`,
  }[kind]
}
