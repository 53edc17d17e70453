// `althing check FILE --model NAME` checks a recorded history of calls against a consistency model.
import { constants } from 'node:buffer'
import { writeFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import type { Command } from 'commander'
import { visibleJson, visibleLines } from '../../../core/base/visible-text.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { AlthingError, invalidArgument, isAlthingError } from '../../../core/contracts/errors.ts'
import { checkBank } from '../../../testing/checkers/bank.ts'
import { checkCausalConsistency } from '../../../testing/checkers/consistency/causal.ts'
import {
  checkSequentialConsistency,
  type SequentialResult,
} from '../../../testing/checkers/consistency/sequential.ts'
import { checkSessionGuarantees } from '../../../testing/checkers/consistency/session.ts'
import { explainViolation } from '../../../testing/checkers/explain-violation.ts'
import {
  type CheckProgress,
  checkLinearizability,
  type LinearizabilityResult,
} from '../../../testing/checkers/linearizability.ts'
import { cellModelNames, modelByName, modelNames } from '../../../testing/checkers/models/by-name.ts'
import type { AnySequentialModel } from '../../../testing/checkers/sequential-model.ts'
import { checkSetFull } from '../../../testing/checkers/set-full.ts'
import { drawTimelineHtml } from '../../../testing/checkers/timeline-html.ts'
import { checkUniqueIds } from '../../../testing/checkers/unique-ids.ts'
import type { Verdict } from '../../../testing/checkers/verdict.ts'
import type { Operation } from '../../../testing/history/operation.ts'
import { type HistoryFile, readHistory } from '../../../testing/history/read-history.ts'
import { NodeClock } from '../../../world/clock.ts'
import { registerCheckReplicasCommand } from '../cluster/check-replicas-command.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { readTextFile } from '../../../cli/read-input.ts'
import { cellOptionsOf, hintFor, type ModelFlags } from './check-model-flags.ts'
import { textLines } from '../../../core/base/text-lines.ts'

export const checkExitCodes = { ok: 0, violation: 1, badInput: 2, unknown: 3 } as const

/** The command's output and exit. Tests replace it. */
export interface CheckTerminal {
  out(text: string): void
  error(text: string): void
  /** Whether to show progress. */
  readonly isInteractive: boolean
  exit(code: number): void
}

interface Judgement {
  readonly verdict: Verdict
  readonly text: string
  readonly json: Readonly<Record<string, unknown>>
  readonly svg?: string
  readonly html?: string
}

type Judge = (history: HistoryFile) => Judgement

const clock = new NodeClock()
const drawings = ['html', 'svg'] as const

const findingsCheckers: Readonly<Record<string, (operations: readonly Operation[]) => SequentialResult>> = {
  'set-full': (operations) => checkSetFull(operations),
  'unique-ids': (operations) => checkUniqueIds(operations),
  bank: (operations) => checkBank(operations),
  sequential: (operations) => checkSequentialConsistency(operations),
  causal: (operations) => checkCausalConsistency(operations),
  session: (operations) => checkSessionGuarantees(operations),
}

const allModelNames = [...modelNames, ...Object.keys(findingsCheckers)]

/** The operations that each checker knows. It skips all others, so it would pass a history of another model. */
const knownOperations: Readonly<Record<string, readonly string[]>> = {
  'set-full': ['add', 'read'],
  'unique-ids': ['generate'],
  bank: ['transfer', 'read'],
}

const takes = {
  '<file>': "history in Althing's, Jepsen's or porcupine's format; - reads standard input",
  '--model <name>': `model to check the history against: ${allModelNames.join(', ')}`,
  '--initial <json>': `initial value of every key (for the models ${cellModelNames.join(', ')})`,
  '--nil-read <meaning>':
    "what a read that returned nil means: 'empty' (the default) if the key had no value, or 'unknown' if the result was not recorded, as in Knossos",
  '--independent': "each value is a pair [key value], as Jepsen's independent tests write it",
  '--timeout <duration>': [
    'stop checking after this time, and report the result as unknown (exit code 3)',
    '60s',
  ],
  '--html <file>': 'write the shortest failing part of the history as an HTML page',
  '--svg <file>': 'write the shortest failing part of the history as an SVG image',
  '--json': 'print one JSON object',
} as const

type CheckOptions = Omit<Typed<typeof takes>, 'file'> & ModelFlags

export function registerCheckCommand(program: Command, terminal: CheckTerminal = processTerminal()): void {
  const check: Command = addCommand(program, 'check', {
    about:
      'check whether a recorded history of calls and results is consistent (`check replicas` compares the replicas of a running cluster)',
    more: '\nExit code: 0 ok, 1 violation, 2 bad input, 3 unknown.',
    isLocal: true,
    takes,
    async run({ file, model, ...options }) {
      // Checked here, because a mandatory option would also bind the subcommand `check replicas`.
      if (model === undefined) return check.error("error: required option '--model <name>' not specified")
      terminal.exit(await runCheck(file, { ...options, model }, terminal))
    },
  })
  registerCheckReplicasCommand(check)
}

/** Runs the check, and returns the exit code. */
export async function runCheck(
  file: string,
  options: CheckOptions,
  terminal: CheckTerminal,
): Promise<number> {
  try {
    const judge = judgeOf(file, options, terminal)
    const judgement = await judgeFile(file, options, judge)
    for (const kind of drawings) {
      const path = options[kind]
      const drawing = judgement[kind]
      if (path !== undefined && drawing !== undefined) await writeFile(path, drawing)
    }
    terminal.out(
      options.json === true
        ? `${visibleJson(JSON.stringify(judgement.json))}\n`
        : visibleLines(judgement.text),
    )
    return checkExitCodes[judgement.verdict]
  } catch (error) {
    if (!isAlthingError(error) && !isSystemError(error)) throw error
    const { message } = error
    if (options.json === true)
      terminal.out(`${visibleJson(JSON.stringify({ verdict: 'bad-input', error: message }))}\n`)
    else terminal.error(textLines([`althing check: ${message}`]))
    return checkExitCodes.badInput
  }
}

/** Builds the checker that the options select. Throws `invalid-argument` for a bad option, before any reading. */
function judgeOf(file: string, options: CheckOptions, terminal: CheckTerminal): Judge {
  const { model: name } = options
  const timeLimitMs = durationArgument('--timeout', options.timeout)
  const checker = Object.hasOwn(findingsCheckers, name) ? findingsCheckers[name] : undefined
  if (!allModelNames.includes(name))
    throw invalidArgument('--model', name, `one of ${allModelNames.join(', ')}`)
  const cellOptions = cellOptionsOf(options)
  for (const kind of drawings) {
    const path = options[kind]
    if (path !== undefined && resolve(path) === resolve(file))
      throw invalidArgument(`--${kind}`, path, 'a different file from the history')
  }
  if (checker !== undefined) {
    if (options.html !== undefined)
      throw invalidArgument('--model', name, `one of ${modelNames.join(', ')} for --html`)
    // Only a warning, since scripts may pass `--svg` with every model.
    if (options.svg !== undefined)
      terminal.error(`althing check: --svg is ignored: only ${modelNames.join(', ')} are drawn\n`)
    return ({ operations }) => {
      assertOfModel(name, operations)
      return describeFindings(name, checker(operations))
    }
  }
  return (history) => {
    const model = modelByName(name, { initial: history.initial, ...cellOptions }) as AnySequentialModel
    const onProgress = terminal.isInteractive ? createProgressLine(terminal) : undefined
    const result = checkLinearizability(model, history.operations, { clock, timeLimitMs, onProgress })
    return describeResult(result, model, history, { ...options, file })
  }
}

function assertOfModel(name: string, operations: readonly Operation[]): void {
  const known = knownOperations[name]
  const first = operations[0]
  if (known === undefined || first === undefined || operations.some(({ op }) => known.includes(op))) return
  const message = `the history has no operation of the model ${name} (${known.join(', ')}), only others such as "${first.op}". Choose another --model`
  throw new AlthingError('invalid-argument', message)
}

function describeResult(
  result: LinearizabilityResult,
  model: AnySequentialModel,
  history: HistoryFile,
  options: CheckOptions & { readonly file: string },
): Judgement {
  const { verdict, reason, operations, parts, steps, elapsedMs, violation } = result
  const { format, lineOf } = history
  const size = `${operations} operations in ${parts} parts, ${steps} steps, ${Math.round(elapsedMs)} ms`
  const json = { verdict, model: options.model, format, operations, parts, steps, elapsedMs }
  if (violation === undefined) {
    const text = verdict === 'ok' ? `ok: linearizable (${size})\n` : `unknown: ${reason} (${size})\n`
    return { verdict, text, json: reason === undefined ? json : { ...json, reason } }
  }
  const { text, svg, ...explained } = explainViolation(model, violation, { clock })
  const { part, message } = violation
  const line = explained.blocked && lineOf(explained.blocked)
  const place = line === undefined ? '' : `Its call is on line ${line}.\n`
  const page = { title: options.file, message, lineOf }
  return {
    verdict,
    text: `violation: not linearizable (${size})\n${text}${place}${hintFor(explained, format, options)}`,
    json: { ...json, violation: { part, message, line, ...explained } },
    svg,
    html: options.html === undefined ? undefined : drawTimelineHtml(model, explained, page),
  }
}

function describeFindings(name: string, result: SequentialResult): Judgement {
  const { verdict, findings, findingsCount } = result
  const lines = findings.map(({ guarantee, message }) => `  ${guarantee}: ${message}`)
  const more = findingsCount - findings.length
  if (more > 0) lines.push(`  … and ${more} more`)
  const head = {
    ok: `ok: ${name} holds`,
    violation: `violation: ${name} is broken, ${findingsCount} findings`,
    unknown: 'unknown: the check reached its search limit before it found a result',
  }[verdict]
  return { verdict, text: `${[head, ...lines].join('\n')}\n`, json: { model: name, ...result } }
}

/** Returns a callback that prints the progress about once a second, starting after the first. */
function createProgressLine(terminal: CheckTerminal): (progress: CheckProgress) => void {
  let shownAt = clock.monotonicMs()
  return ({ partsDone, parts, steps }) => {
    if (clock.monotonicMs() - shownAt < 1000) return
    shownAt = clock.monotonicMs()
    terminal.error(`checking: ${partsDone} of ${parts} parts, ${steps} steps\n`)
  }
}

/** Reads and checks the history. Errors name the file, and also the line of an operation that the model refuses. */
async function judgeFile(file: string, { independent }: CheckOptions, judge: Judge): Promise<Judgement> {
  const text = await readTextFile(file, constants.MAX_STRING_LENGTH)
  let history: HistoryFile | undefined
  try {
    history = readHistory(text, { isIndependent: independent })
    return judge(history)
  } catch (error) {
    if (!isAlthingError(error)) throw error
    const refused = history?.operations.find(({ index }) => index === error.details?.['index'])
    const place = refused === undefined ? '' : `line ${history?.lineOf(refused)}: `
    throw new AlthingError(error.code, `${file}: ${place}${error.message}`, { cause: error })
  }
}

/** Whether a system call failed, such as writing a drawing. */
function isSystemError(error: unknown): error is NodeJS.ErrnoException {
  return error instanceof Error && typeof (error as NodeJS.ErrnoException).code === 'string'
}

function processTerminal(): CheckTerminal {
  return {
    out: (text) => process.stdout.write(text),
    error: (text) => process.stderr.write(text),
    isInteractive: process.stderr.isTTY,
    exit(code) {
      process.exitCode = code
    },
  }
}
