import * as fc from 'fast-check'
import { expect, expectTypeOf, test } from 'vitest'
import { decodeRecord, encodeRecord } from '../adapters/keys/stored-record.ts'
import { headText, runIn } from '../adapters/postgres/table-run.ts'
import { type FlatRun, fromFlatRun, toFlatRun } from './flat-run.ts'
import { updated } from './run-record.ts'
import type { RunStatus } from './run-status.ts'

const seed = 20_261
const asJson = <T>(value: T): T => JSON.parse(JSON.stringify(value)) as T

/** Every field that a release has stored. Older releases and SQL views read these names. */
const storedFields =
  `kind nonce stepNonce isScheduled input atMs endMs deadlineMs dueMs priority timeoutMs resumed
  hasExhaustedStep expected cleanups choices hasKeptSignals turn tags lineage keepMs isKeepUnset isKeepDefault
  inheritedKeepMs steps worker quirks checkedFrom patches isInputUnchecked isInputRaw droppedSignal reported trace shared
  isSharedByStep seed keyNonce run parent takenSignals state isFinal finalAt reason error culprit stack cause unresolved
  discarded hasUnresolved parked parkedAt bug result locks hasOutput outputName queue timer timerMs job owner startedBy
  version isVersionUndecided accepted redelivered sharedAt ownTags tagsAt isEncrypted sealed`.split(/\s+/)

const unknownFields = fc.dictionary(fc.constantFrom('region', 'handlers', 'status', 'extra'), fc.jsonValue())

test('each stored field has a place in the record', () => {
  const flat = Object.fromEntries(storedFields.map((field) => [field, field])) as unknown as FlatRun
  const record = fromFlatRun(flat)
  expect(record.extra).toEqual({})
  expect(toFlatRun(record)).toStrictEqual(flat)
})

test('any stored fields come back as they were, also unknown ones', async () => {
  const known = fc.dictionary(fc.constantFrom(...storedFields), fc.jsonValue())
  const property = fc.property(known, unknownFields, (fields, unknown) => {
    // The step at which a run is parked means nothing once the run goes on.
    const parkedAt = 'parked' in fields ? fields['parkedAt'] : undefined
    const flat = asJson({ ...fields, parkedAt, ...unknown }) as unknown as FlatRun
    expect(asJson(toFlatRun(fromFlatRun(flat)))).toEqual(flat)
  })
  await fc.assert(property, { seed, numRuns: 500 })
})

const bug = { text: 'x is not a function', passes: 2 }
const failure = { reason: 'failed', error: 'pay: no', cause: { name: 'Error' }, culprit: 'pay' } as const
const statuses: RunStatus[] = [
  { state: 'running' },
  { state: 'running', bug },
  { state: 'running', isFinal: true, parked: { text: 'pay: no', step: 'pay' }, stack: 'at pay' },
  { state: 'compensating', ...failure, isFinal: false, parked: { text: 'it crashed' } },
  { state: 'completed', endMs: 9, result: '7', hasUnresolved: true },
  { state: 'aborted', endMs: 9, reason: 'timed-out', error: 'its time was up', hasKeptSignals: true },
  { state: 'aborted', endMs: 9, ...failure },
  { state: 'terminated', endMs: 9, reason: 'parent-terminated', error: 'its parent was terminated', bug },
]

test('a run in any state comes back from the keys and from the tables', async () => {
  const steps = [
    { name: 'pay', kind: 'step', index: 0, atMs: 2, state: 'failed', attempts: 1, failures: 1 } as const,
  ]
  const first = {
    kind: 'saga',
    state: 'running',
    nonce: 'n',
    input: '1',
    atMs: 1,
    keepMs: 5,
    queue: 'q',
  } as const
  const text = fc.string()
  const whole = fc.nat()
  const someOf = <T>(fields: { [Field in keyof T]: fc.Arbitrary<T[Field]> }) =>
    fc.record(fields, { requiredKeys: [] }) as fc.Arbitrary<Partial<T>>
  const updates = fc.record({
    identity: someOf({ stepNonce: text, seed: text, period: fc.record({ number: whole, atMs: whole }) }),
    timing: someOf({ deadlineMs: whole, timeoutMs: whole }),
    dispatch: someOf({ job: text, timer: text, timerMs: whole, priority: whole }),
    output: someOf({ state: text, streamName: text }),
  })
  const property = fc.property(
    fc.constantFrom(...statuses),
    updates,
    unknownFields,
    (status, update, extra) => {
      const run = updated(fromFlatRun({ ...first, checkedFrom: 0, steps }), update)
      const record = asJson({ ...run, status, extra: extra as object })
      expect(decodeRecord(asJson(encodeRecord(record)))).toEqual(record)
      const stepRows = steps.map((step) => [JSON.stringify(step), null] as const)
      const row = [
        'a',
        'b',
        '',
        0,
        null,
        null,
        0,
        0,
        headText(record),
        null,
        '1',
        status.result,
        stepRows,
      ] as const
      expect(runIn(row).record).toEqual(record)
    },
  )
  await fc.assert(property, { seed, numRuns: 300 })
})

test('an impossible status does not type-check', () => {
  type Ended = { endMs: number }
  type Parked = { parked: { text: string } }
  type Cancelled = { reason: 'cancelled'; error: string }
  expectTypeOf<{ state: 'running' } & Parked>().toExtend<RunStatus>()
  expectTypeOf<{ state: 'compensating' } & Cancelled & Parked>().toExtend<RunStatus>()
  expectTypeOf<{ state: 'completed'; result: string } & Ended>().toExtend<RunStatus>()
  expectTypeOf<{ state: 'aborted' } & Cancelled & Ended>().toExtend<RunStatus>()

  expectTypeOf<{ state: 'running'; result: string }>().not.toExtend<RunStatus>()
  expectTypeOf<{ state: 'running' } & Ended>().not.toExtend<RunStatus>()
  expectTypeOf<{ state: 'running' } & Cancelled>().not.toExtend<RunStatus>()
  expectTypeOf<{ state: 'running'; parked: { step: string } }>().not.toExtend<RunStatus>()
  expectTypeOf<{ state: 'compensating' }>().not.toExtend<RunStatus>()
  expectTypeOf<{ state: 'compensating'; isFinal: true } & Cancelled>().not.toExtend<RunStatus>()
  expectTypeOf<{ state: 'completed' }>().not.toExtend<RunStatus>()
  expectTypeOf<{ state: 'completed' } & Ended & Parked>().not.toExtend<RunStatus>()
  expectTypeOf<{ state: 'completed' } & Ended & Cancelled>().not.toExtend<RunStatus>()
  expectTypeOf<{ state: 'aborted' } & Ended>().not.toExtend<RunStatus>()
  expectTypeOf<{ state: 'aborted'; result: string } & Ended & Cancelled>().not.toExtend<RunStatus>()
  expectTypeOf<{ state: 'terminated' } & Ended & Cancelled>().not.toExtend<RunStatus>()
})
