import type { Message } from '../../protocols/raft/types.ts'
import type { MemberStep } from '../invariants/cluster-view.ts'

/** One line of a trace (`npx althing sim store --trace`). Fields keep their names, and new ones may be added. */
export interface TraceEvent {
  /** Simulated time in ms since the start of the run. */
  readonly time: number
  /**
   * `start`, `send`, or the type of the event that was handled: `tick`, `receive`, `propose`, `persisted`, … A `send`
   * leaves once its contents are on disk. Its `receive` may come later, twice or never.
   */
  readonly event: string
  readonly node: number
  /** How many times the node has started. */
  readonly life: number
  readonly role: string
  readonly term: number
  /** The node voted for in this term, or 0 for none. */
  readonly vote: number
  /** The id of the known leader, or 0 for none. */
  readonly leader: number
  readonly commit: number
  readonly applied: number
  /** Index of the last entry. */
  readonly log: number
  readonly logTerm: number
  /** Last index that is on the node's own disk. */
  readonly durable: number
  readonly configuration: readonly number[]
  /** The message of a `receive` or `send` event, without entry and snapshot payloads. */
  readonly message?: Readonly<Record<string, unknown>>
}

export interface TracedStep extends Pick<MemberStep, 'timeMs' | 'event' | 'effects' | 'after'> {
  readonly member: Pick<MemberStep['member'], 'id' | 'life'>
  /** Absent in the first step after a start. */
  readonly before: MemberStep['before']
  /** Names the messages of protocols other than Raft. */
  kindOf?(message: Message): string
}

/** Converts a step and the messages that it sent to trace events, each with the state after the step. */
export const traceOf: (step: MemberStep) => TraceEvent[] = linesOf

/** Formats a step's trace events as JSON lines. */
export const formatTrace: (step: MemberStep) => string = formatStep

function linesOf(step: TracedStep): TraceEvent[] {
  const { before, event, effects } = step
  const lines: TraceEvent[] = []
  if (before === undefined) lines.push(lineOf(step, 'start'))
  lines.push(event.type === 'receive' ? lineOf(step, 'receive', event.message) : lineOf(step, event.type))
  for (const effect of effects) {
    if (effect.type === 'send') lines.push(lineOf(step, 'send', effect.message))
  }
  return lines
}

/** Formats a step of the store's simulator, or of the simulator of state machines. */
export function formatStep(step: TracedStep): string {
  return linesOf(step)
    .map((line) => `${JSON.stringify(line)}\n`)
    .join('')
}

function lineOf({ timeMs, member, after, kindOf }: TracedStep, event: string, message?: Message): TraceEvent {
  return {
    time: timeMs,
    event,
    node: member.id,
    life: member.life,
    role: after.role,
    term: after.term,
    vote: after.vote,
    leader: after.leader,
    commit: after.commitIndex,
    applied: after.appliedIndex,
    log: after.lastIndex,
    logTerm: after.lastTerm,
    durable: after.persistedIndex,
    configuration: after.configuration.voters,
    message: message === undefined ? undefined : describeMessage(message, kindOf),
  }
}

function describeMessage(message: Message, kindOf: TracedStep['kindOf']): Readonly<Record<string, unknown>> {
  if (message.type === 'appendEntries') {
    return { ...message, entries: message.entries.map(({ index, term, kind }) => ({ index, term, kind })) }
  }
  if (message.type !== 'installSnapshot' && message.type !== 'protocol') return { ...message }
  const { data, ...rest } = message
  return { ...rest, type: kindOf?.(message) ?? message.type, bytes: data.byteLength }
}
