import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import type { Clock } from '../../core/contracts/world.ts'
import { History } from './model/history.ts'
import { unstoredRun } from './storage/run-store.ts'
import { decideAfterFailure, type FailureFacts, runFacts } from './model/after-failure.ts'
import { Lifecycle, type Phase } from './model/lifecycle.ts'
import type { Attempts, StepRecord } from './model/run-record.ts'
import { statusOf } from './model/workflow-status.ts'
import { fromFlatRun } from './model/flat-run.ts'

const world = { clock: { wallMs: () => 1_000 } as Clock }
const usualFacts = {
  options: { attempts: 2, backoff: { minMs: 100, maxMs: 100 } },
  parkAfter: 3,
  hint: {},
  isHintInferred: false,
  isBadRequest: false,
  isOldRun: false,
  isLimitError: false,
  lateCommit: undefined,
  nowMs: 1_000,
  jitter: 0,
}
const rejected = { hint: { reason: 'rejected' } } as const

/** A running workflow with one step, which has a compensation. Each event is a word of the table. */
function play(script: string) {
  const start = {
    kind: 'saga',
    nonce: 'n',
    input: '',
    atMs: 0,
    keepMs: 0,
    queue: '',
    state: 'running',
  } as const
  const history = new History(unstoredRun('', fromFlatRun({ ...start, checkedFrom: 0, steps: [] })))
  const life = new Lifecycle(history, world)
  const step = life.schedule('a', 'step', {})
  life.declareCompensation(step)
  const failing = (work: Attempts, facts?: Partial<FailureFacts>): void => {
    life.startAttempt(step, work)
    const place = { run: runFacts(history.record), step, work, isCompensation: work !== step }
    const decision = decideAfterFailure({ ...usualFacts, ...place, ...facts })
    life.failAttempt(step, work, { error: 'no', atMs: step.atMs }, decision)
    life.endAttempt(step, work, work === step)
  }
  const events: Record<string, () => unknown> = {
    start: () => life.startAttempt(step, step),
    withdraw: () => life.startAttempt(step, step)(),
    succeed: () => life.complete(step, '1'),
    conflict: () => life.complete(step, '1')(),
    overflow: () => ((history.resultBytes = 2 ** 25), life.complete(step, '1')),
    throw: () => failing(step),
    reject: () => failing(step, rejected),
    postpone: () => failing(step, { hint: { isUncounted: true } }),
    exceed: () => failing(step, { ...rejected, isLimitError: true }),
    unchecked: () => failing(step, { lateCommit: 'unchecked' }),
    unknown: () => failing(step, { lateCommit: 'unknown' }),
    fenced: () => failing(step, { lateCommit: 'impossible' }),
    refuse: () => life.refuse(step, { error: 'too large' }),
    lose: () => life.loseRace(step),
    undoLosers: () => {
      life.schedule('compensate losers', 'step', { isInternal: true })
      life.noteStep(step, { isUnused: true })
    },
    final: () => life.passPointOfNoReturn(),
    cancel: () => life.rollBack('cancelled'),
    giveUp: () => life.failFunction({ error: 'a: no' }, 'a'),
    uncaught: () => life.retryUncaught('a'),
    bug: () => life.suspend('bug', {}),
    mismatch: () => life.suspend('mismatch', { isMismatch: true }),
    replay: () => life.replay(),
    undo: () => life.complete(step, undefined, step.undo),
    undoThrows: () => failing(step.undo as Attempts),
    undoRejects: () => failing(step.undo as Attempts, rejected),
    retry: () => life.retry(),
    skip: () => life.skip('2'),
  }
  for (const word of script.split(' ')) (events[word] as () => unknown)()
  const { record } = history
  return { life, record, step, shown: statusOf('a/1', record).steps[0]?.state }
}

const open = expect.objectContaining({ state: 'open' })
const parked = expect.objectContaining({ isParked: true })

test.each<[script: string, workflow: Phase, step: string, fields?: Partial<StepRecord>]>([
  ['start', 'running', 'running', { attempts: 1, isUncertain: true }],
  ['start succeed', 'running', 'done', { result: '1', isUncertain: undefined }],
  ['start conflict', 'running', 'running', { result: undefined, unended: 1 }],
  ['start overflow', 'parked', 'done'],
  ['throw', 'running', 'retrying', { dueMs: expect.any(Number) }],
  ['throw throw', 'running', 'failed', { undo: open, isUncertain: true }],
  ['start throw', 'running', 'retrying', { isAbandoned: true }],
  ['reject', 'running', 'failed', { undo: undefined, isUncertain: false }],
  ['throw reject', 'running', 'failed', { undo: open }],
  ['postpone postpone throw', 'running', 'retrying'],
  ['postpone throw throw', 'running', 'failed'],
  ['throw unchecked', 'running', 'retrying', { failures: 1 }],
  ['throw fenced', 'running', 'failed', { isUncertain: false }],
  ['throw unknown', 'running', 'retrying'],
  ['throw unknown unknown', 'parked', 'retrying'],
  ['exceed', 'parked', 'retrying'],
  ['refuse', 'parked', 'retrying'],
  ['refuse cancel', 'compensating', 'dropped'],
  ['cancel refuse', 'compensating', 'failed'],
  ['cancel exceed', 'compensating', 'dropped'],
  ['cancel withdraw', 'compensating', 'dropped', { attempts: 0, undo: undefined }],
  ['throw cancel withdraw', 'compensating', 'dropped', { attempts: 1, undo: open }],
  ['lose', 'running', 'dropped', { undo: undefined }],
  ['start lose', 'running', 'dropped', { undo: open }],
  ['start succeed lose', 'running', 'done', { isUnused: true }],
  ['start lose undoLosers undoRejects', 'running', 'undoing', { undo: parked }],
  ['start lose undoLosers undoRejects retry', 'running', 'undoing', { state: 'failed' }],
  ['start succeed lose undoLosers undoRejects skip', 'running', 'undone', { result: '1' }],
  ['final throw throw', 'running', 'failed', { retryAtMs: expect.any(Number) }],
  ['final throw throw uncaught', 'running', 'retrying', { isOverdue: true }],
  ['final throw throw uncaught throw', 'parked', 'retrying'],
  ['final throw throw uncaught throw retry throw', 'running', 'retrying', { failures: 1 }],
  ['final reject giveUp skip', 'running', 'done', { result: '2' }],
  ['reject giveUp', 'compensating', 'failed'],
  ['reject final giveUp', 'parked', 'failed'],
  ['reject final giveUp retry', 'running', 'running', { failures: 0 }],
  ['bug', 'suspended', 'running'],
  ['bug skip', 'suspended', 'running'],
  ['bug replay', 'running', 'running'],
  ['bug cancel', 'compensating', 'dropped'],
  ['mismatch skip', 'running', 'running'],
  ['start succeed cancel undo', 'compensating', 'undone'],
  ['start succeed cancel undoThrows undoThrows', 'compensating', 'undoing'],
  ['start succeed cancel undoThrows undoThrows undoThrows', 'compensating', 'undoing', { undo: parked }],
  ['start succeed cancel undoRejects cancel', 'compensating', 'undoing', { undo: parked }],
  ['start succeed cancel undoRejects retry', 'compensating', 'undoing'],
  ['start succeed cancel undoRejects skip', 'compensating', 'undone', { result: '1' }],
])('%s: the workflow is %s, and its step %s', (script, phase, state, fields = {}) => {
  const { life, step, shown } = play(script)
  expect([life.phase, shown, step]).toMatchObject([phase, state, fields])
})

test.each([
  ['start succeed', 'completed', undefined],
  ['start succeed lose', 'completed', true],
  ['start succeed lose undo', 'completed', undefined],
  ['start succeed cancel undo', 'aborted', undefined],
  ['start throw cancel undo', 'aborted', true],
  ['start refuse', 'terminated', true],
] as const)('%s, then %s: unresolved effects are %s', (script, state, hasUnresolved) => {
  const { life } = play(script)
  const ending = state === 'terminated' ? { state, reason: state, error: 'stop' } : { state }
  expect(life.end(ending).status).toMatchObject({ state, hasUnresolved, parked: undefined })
})

test('no other module assigns to a record, except to store or load it', () => {
  const assignment = /\b(record|step|work|child|undo)\.\w+ (\?\?|\|\||&&|\+)?= |Object\.assign\((?!new Error)/
  const folder = new URL('.', import.meta.url)
  const writers = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter(
    (file) => /^[\w/-]+\.ts$/.test(file) && assignment.test(readFileSync(new URL(file, folder), 'utf8')),
  )
  expect(writers.filter((file) => !/^(storage|adapters|encryption|migrations)\//.test(file))).toEqual([
    'model/lifecycle.ts',
  ])
})
