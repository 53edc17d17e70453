import { sep } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import { errorText } from '../../../core/base/error-text.ts'
import type { Failure, Outcome } from './seed-run.ts'

/** With these bounds a report has at most 30 lines. */
const maxCheckLines = 6
const maxFaults = 8
const maxNotes = 8
const maxColumns = 120

export interface Finding {
  /** The original failing run. */
  readonly first: Outcome
  /** The failing run shrunk to the fewest faults, or `undefined` if the seed did not replay identically. */
  readonly short: Outcome | undefined
  readonly passedCount: number
}

/** Thrown by `simulate` when a seed fails. Its message lists the faults, and says how to replay them. */
export class SimulationFailure extends Error {
  override readonly name = 'SimulationFailure'
  /** The seed that failed. */
  readonly seed: number
  /** Set `ALTHING_SEED` to this value to replay the failure. */
  readonly replay: string
  readonly #outcome: Outcome

  /** Creates the error from a failing run and its shrunk form. */
  constructor(finding: Finding) {
    super(reportOf(finding))
    this.#outcome = finding.short ?? finding.first
    this.replay = replayOf(finding)
    this.seed = finding.first.seed
    // Test runners show the code around the first frame. That is the failed check, not this file.
    this.stack = [`${this.name}: ${this.message}`, ...framesOf(this.error).slice(0, 3)].join('\n')
  }

  /** Returns a short form of the error, to keep the output of test runners readable. */
  toJSON(): object {
    return { name: this.name, message: this.message, stack: this.stack }
  }

  /** What the scenario or a process threw. */
  get error(): unknown {
    return this.#outcome.failure?.error
  }

  /** The faults that remain after shrinking the failing run. */
  get faults(): Outcome['faults'] {
    return this.#outcome.faults
  }
}

function reportOf(finding: Finding): string {
  const { first, short, passedCount } = finding
  const { faults, notes, failure } = short ?? first
  const { name, timeMs, error } = failure as Failure
  const check = `${error instanceof Error ? `${error.name}: ` : ''}${errorText(error)}`.split('\n')
  const shortened = faults.length < first.faults.length ? `, shortened from ${first.faults.length}` : ''
  return [
    `seed ${first.seed} fails in ${name} at ${(timeMs / 1_000).toFixed(3)} s (${passedCount} passed before it)`,
    ...check
      .filter((line) => line.trim() !== '')
      .slice(0, maxCheckLines)
      .map((line) => cut(`  ${line}`, 2 * maxColumns)),
    '',
    faults.length === 0 ? 'Faults: none. It fails without any.' : `Faults (${faults.length}${shortened}):`,
    ...(faults.length > maxFaults ? [`  (${faults.length - maxFaults} earlier ones are left out)`] : []),
    ...faults.slice(-maxFaults).map(({ timeMs, text }) => cut(lineOf(timeMs, text))),
    ...(notes.length === 0 ? [] : ['', 'Last notes:']),
    ...notes.slice(-maxNotes).map(({ timeMs, name, text }) => cut(lineOf(timeMs, `${name}: ${text}`))),
    '',
    ...(short === undefined ? [notReplayed] : []),
    `Replay: ALTHING_SEED=${replayOf(finding)} before your test command`,
  ].join('\n')
}

const notReplayed =
  'This seed behaved differently when it ran again. Look for state that outlives a run, such as a module-level variable.'

function replayOf({ first, short }: Finding): string {
  if (short === undefined || short.faults.length > maxFaults) return String(first.seed)
  return `${first.seed}:${short.faults.map(({ point }) => point).join() || 'none'}`
}

/** Faults and notes in the order of time. */
export function logOf({ faults, notes }: Outcome): string[] {
  return [...faults.map((fault) => ({ ...fault, name: 'FAULT' })), ...notes]
    .toSorted((a, b) => a.timeMs - b.timeMs)
    .map(({ timeMs, name, text }) => lineOf(timeMs, `${name}: ${text}`))
}

function lineOf(timeMs: number, text: string): string {
  return `${(timeMs / 1_000).toFixed(3).padStart(9)} s  ${text}`
}

function cut(text: string, maxLength = maxColumns): string {
  const line = stripVTControlCharacters(text).replace(/\s*[\r\n]\s*/g, ' ')
  return line.length > maxLength ? `${line.slice(0, maxLength - 1)}…` : line
}

/** The frames of the user's own code. */
function framesOf(error: unknown): string[] {
  const stack = String((Object(error) as Partial<Error>).stack).replaceAll(sep, '/')
  const foreign = /node:|node_modules|<anonymous>\)?$|\/testing\/(simulate|world)\/[a-z-]+\.[jt]s/
  return stack.split('\n').filter((line) => /^\s+at /.test(line) && !foreign.test(line))
}

export function placeOf(error: unknown): string {
  return framesOf(error)[0] ?? ''
}
