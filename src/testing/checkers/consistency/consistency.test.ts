import { describe, expect, test } from 'vitest'
import { effort } from '../../../../test/levels/level.ts'
import type { JsonValue } from '../../../core/base/json-value.ts'
import type { Operation } from '../../history/operation.ts'
import { SeededRandom } from '../../world/seeded-random.ts'
import { isLinearizableByBruteForce } from '../brute-force-twin.test-support.ts'
import { checkLinearizability } from '../linearizability.ts'
import { kvModel } from '../models/kv.ts'
import { transactionsModel } from '../models/transactions.ts'
import { fixedClock as clock, numbered, op } from '../test-histories.test-support.ts'
import { FindingsCollector } from '../verdict.ts'
import { traceAccesses } from './accesses.ts'
import { checkCausalConsistency } from './causal.ts'
import { checkEventualConsistency } from './eventual.ts'
import { Precedence } from './precedence.ts'
import { checkSequentialConsistency } from './sequential.ts'
import { SerialSearch } from './serial-search.ts'
import { checkSessionGuarantees } from './session.ts'
import { checkBoundedStaleness } from './staleness.ts'
import { checkStrictSerializability } from './strict-serializability.ts'
import { isCausalByBruteForce, isSequentialByBruteForce } from './twins.test-support.ts'

/** `a:x=1` is a put of session a, `a:x?1` a get, and 0 no value. `~` marks an unknown outcome, `!` a failure. Step i lasts from 10 i to 10 i + 5. */
function history(text: string): Operation[] {
  return numbered(
    text.split(' ').map((step, i) => {
      const [, process, key, verb, digits, mark] = /^(\w):(\w)([=?])(\d+)([~!]?)$/.exec(step) as string[]
      const value = Number(digits) || null
      const more = { process, key, ...(mark === '!' ? { outcome: 'fail' as const } : {}) }
      const end = mark === '~' ? undefined : 10 * i + 5
      return verb === '='
        ? op(10 * i, end, 'put', value, undefined, more)
        : op(10 * i, end, 'get', undefined, value, more)
    }),
  )
}

const levels = {
  linearizable: (operations: Operation[]) => checkLinearizability(kvModel(), operations, { clock }),
  sequential: checkSequentialConsistency,
  causal: checkCausalConsistency,
  session: checkSessionGuarantees,
  eventual: (operations: Operation[]) => checkEventualConsistency(operations, { settledAt: 1e9 }),
}

describe('the checkers of consistency levels', () => {
  test.each([
    ['linearizable', 'a read after a write', 'a:x=1 b:x?1'],
    ['linearizable', 'a write of unknown outcome that comes late', 'a:x=1~ a:x?0 a:x=2 b:x?1'],
    ['linearizable', 'a write of unknown outcome that never comes', 'a:x=1~ a:y=1 b:y?1 b:x?0'],
    ['sequential', 'a stale read', 'a:x=1 b:x?0'],
    ['sequential', 'writes against real time', 'a:x=1 b:x=2 c:x?2 c:x?1'],
    ['causal', 'two writers who miss each other', 'a:x=1 b:y=1 a:y?0 b:x?0'],
    ['causal', 'two readers who see two orders', 'a:x=1 b:y=1 c:x?1 c:y?0 d:y?1 d:x?0'],
    ['session', 'an effect without its cause', 'a:x=1 b:x?1 b:y=1 c:y?1 c:x?0'],
    ['session', 'an overwritten cause', 'a:x=1 a:x=2 a:y=1 b:y?1 b:x?1'],
    ['session', 'a write of unknown outcome without its cause', 'a:x=1 a:y=1~ b:y?1 b:x?0'],
    ['eventual', 'a read that misses the own write', 'a:x=1 a:x?0'],
    ['eventual', 'reads that go back and forth', 'a:x=1 b:x=2 c:x?1 c:x?2 c:x?1'],
    ['none', 'a value that nobody put', 'a:x=1 b:x?2'],
    ['none', 'the value of a failed put', 'a:x=1! b:x?1'],
    ['none', 'a value from the future', 'b:x?1 a:x=1'],
  ])('%s is the strongest level that allows %s', (strongest, _, text) => {
    const names = Object.keys(levels)
    const held = Object.entries(levels).filter(([, check]) => check(history(text)).verdict === 'ok')
    expect(held.map(([name]) => name)).toEqual(
      strongest === 'none' ? [] : names.slice(names.indexOf(strongest)),
    )
  })

  test.each([
    ['read-your-writes', 'b:x=1 a:x?1 a:x=2 a:x?1'],
    ['monotonic-reads', 'a:x=1 b:x?1 b:x?0'],
    ['monotonic-reads', 'a:x=1 b:x=2 c:x?1 c:x?2 d:x?2 d:x?1'],
    ['monotonic-writes', 'a:x=1 a:x=2 b:x?2 b:x?1'],
    ['writes-follow-reads', 'a:x=1 c:x?1 c:x=2 b:x?2 b:x?1'],
  ])('a finding names %s among its causes: %s', (guarantee, text) => {
    const { findings } = checkSessionGuarantees(history(text))
    expect(findings.map((each) => each.guarantee)).toContain(guarantee)
  })

  test('a session goes on under a new process id, or as the caller says', () => {
    const [put, get] = history('a:x=1 b:x?0') as [Operation, Operation]
    expect(checkSessionGuarantees([put, { ...get, process: 'a#2' }]).verdict).toBe('violation')
    expect(checkCausalConsistency([put, get], { sessionOf: () => 'one' }).findings[0]?.message).toBe(
      '[get x → null] of b at 10 misses [put x 1] of a at 0, which comes before it',
    )
  })

  test('a history that cannot be judged is refused, and a search that reaches its bound is unknown', () => {
    expect(() => checkCausalConsistency(history('a:x=1 b:x=1'))).toThrow('1 is put into x a second time')
    expect(() => checkCausalConsistency(history('a:x=0'))).toThrow('only gets and puts')
    const overlapping = history('a:x=1 a:x?1').map((each) => ({ ...each, returnedAt: 50 }))
    expect(() => checkSessionGuarantees(overlapping)).toThrow('overlaps')
    expect(() => checkEventualConsistency(history('a:x=1'), { settledAt: 3 })).toThrow('settledAt is 3')
    expect(() => checkBoundedStaleness([], { bound: Number.NaN })).toThrow('bound is')
    expect(checkSequentialConsistency(history('a:x=1 b:x?1'), { maxSteps: 1 }).verdict).toBe('unknown')
  })

  test.each([
    ['a:x=1 a:x=2 b:x?2 c:x?2', [], ['nothing-lost']],
    ['a:x=1~ a:x=2 b:x?1 c:x?1', [], []],
    ['a:x=1 a:x=2~ b:x?1 c:x?2', ['convergence'], ['convergence', 'nothing-lost']],
    ['a:x=1 a:x=2 b:x?1 c:x?1', ['nothing-lost'], []],
    ['a:x=1 a:y=2 b:x?0 c:y?2', ['nothing-lost'], ['nothing-lost']],
  ])('final reads must agree, and hold the last write: %s', (text, byTime, byReversedStamps) => {
    const broken = [undefined, ({ calledAt }: Operation) => -calledAt].map((versionOf) => {
      const { findings } = checkEventualConsistency(history(text), { settledAt: 20, versionOf })
      return [...new Set(findings.map(({ guarantee }) => guarantee))]
    })
    expect(broken).toEqual([byTime, byReversedStamps])
  })

  test.each([
    ['a:x=1 a:x=2 a:x=3 b:x?1', 15],
    ['a:x=1 a:y=1 a:y=2 b:x?0', 25],
    ['a:x=1~ b:x?1 a:x=2 b:x?1', 5],
  ])('staleness counts from the first write that a read misses: %s', (text, bound) => {
    expect(checkBoundedStaleness(history(text), { bound })).toMatchObject({
      verdict: 'ok',
      staleReads: 1,
      stalenessMax: bound,
    })
    expect(checkBoundedStaleness(history(text), { bound: bound - 1 }).verdict).toBe('violation')
  })

  test('each agrees with its definition on random histories', () => {
    const random = new SeededRandom('levels')
    const kinds = new Set<string>()
    for (let round = 0; round < effort(300, 800); round++) {
      const operations = drawHistory(random)
      const ofKey = (key: string) => operations.flatMap((each) => projected(each, key))
      const due = {
        sequential: isSequentialByBruteForce(operations),
        causal: isCausalByBruteForce(operations),
        session: ['x', 'y'].every((key) => isSequentialByBruteForce(ofKey(key))),
      }
      const order = new Precedence(traceAccesses(operations, new FindingsCollector()))
      const told = {
        sequential: checkSequentialConsistency(operations).verdict === 'ok',
        causal: checkCausalConsistency(operations).verdict === 'ok',
        session: checkSessionGuarantees(operations).verdict === 'ok',
        // Alone too, for inference leaves it little to do in histories so small.
        search: order.close() === undefined && new SerialSearch(order).run(1e6) === 'ok',
      }
      expect(told, JSON.stringify(operations)).toEqual({ ...due, search: due.sequential })
      kinds.add(Object.values(due).join())
    }
    expect(kinds.size).toBe(4)
  })
})

/** Reads return any value that was put before, or none. */
function drawHistory(random: SeededRandom): Operation[] {
  const values: Record<string, JsonValue[]> = { x: [null], y: [null] }
  return numbered(
    Array.from({ length: random.integer(4, 7) }, (_, i) => {
      const keys = random.shuffle(['x', 'y']).slice(random.chance(0.2) ? 0 : 1)
      const steps = keys.map((key) => (random.chance(0.45) ? ['put', key, i] : ['get', key]))
      const results = steps.map(([verb, key]) => {
        const known = values[key as string] as JsonValue[]
        if (verb === 'put') known.push(i)
        return verb === 'put' ? null : random.pick(known)
      })
      return op(i, random.chance(0.1) ? undefined : i, 'txn', steps, results, {
        process: random.pick(['a', 'b', 'c']),
      })
    }),
  )
}

function projected(operation: Operation, key: string): Operation[] {
  const steps = operation.input as JsonValue[][]
  const at = steps.findIndex((step) => step[1] === key)
  const output = (operation.output as JsonValue[] | undefined)?.slice(at, at + 1)
  return at < 0 ? [] : [{ ...operation, input: steps.slice(at, at + 1), output }]
}

describe('the checker of strict serializability', () => {
  const txn = (from: number, to: number | undefined, steps: string, results = '[]') =>
    op(from, to, 'txn', JSON.parse(`[${steps}]`) as JsonValue, JSON.parse(results) as JsonValue)
  const both = '["put","a",1],["put","b",1]'
  const range = '["range","a","z"]'
  const skewed = (key: string, other: string) => `["if","${other}",null],["put","${key}",1]`

  test.each([
    ['a whole transaction', 'ok', [txn(0, 9, both, '[null,null]'), txn(1, 2, range, '[{"a":1,"b":1}]')]],
    ['half a transaction', 'violation', [txn(0, 9, both, '[null,null]'), txn(1, 2, range, '[{"a":1}]')]],
    ['half of one of unknown outcome', 'violation', [txn(0, undefined, both), txn(1, 2, range, '[{"b":1}]')]],
    ['a stale snapshot', 'violation', [txn(0, 1, both, '[null,null]'), txn(2, 3, range, '[{}]')]],
    [
      'write skew',
      'violation',
      [txn(0, 9, skewed('a', 'b'), '[null,null]'), txn(1, 8, skewed('b', 'a'), '[null,null]')],
    ],
    [
      'a condition that failed',
      'ok',
      [
        txn(0, 9, skewed('a', 'b'), '[null,null]'),
        txn(1, 8, skewed('b', 'a'), '[1,null]'),
        txn(10, 11, range, '[{"a":1}]'),
      ],
    ],
    [
      'a deleted key that returns',
      'violation',
      [
        txn(0, 1, both, '[null,null]'),
        txn(2, undefined, '["delete","a"]'),
        txn(3, 4, range, '[{"b":1}]'),
        txn(5, 6, '["get","a"]', '[1]'),
      ],
    ],
  ])('%s: %s', (_, verdict, operations) => {
    expect(checkStrictSerializability(numbered(operations), { clock }).verdict).toBe(verdict)
  })

  test.each(['["range","a"]', '["swap","a",1]', '["put",1,1]', '7'])('refuses the step %s', (step) => {
    expect(() => checkStrictSerializability([txn(0, 1, step, '[null]')], { clock })).toThrow('must be one of')
  })

  test('agrees with the definition on random histories', () => {
    const random = new SeededRandom('transactions')
    const verdicts = { ok: 0, violation: 0, unknown: 0 }
    for (let round = 0; round < 800; round++) {
      const operations = numbered(Array.from({ length: 5 }, (_, i) => drawTransaction(random, i)))
      const { verdict } = checkStrictSerializability(operations, { clock })
      expect(verdict === 'ok', JSON.stringify(operations)).toBe(
        isLinearizableByBruteForce(transactionsModel(), operations),
      )
      verdicts[verdict]++
    }
    expect(Math.min(verdicts.ok, verdicts.violation)).toBeGreaterThan(80)
  })
})

function drawTransaction(random: SeededRandom, i: number): Operation {
  const value = (): JsonValue => (random.chance(0.6) ? null : random.integer(0, i))
  const key = (): string => random.pick(['a', 'b'])
  const steps = Array.from({ length: random.integer(1, 2) }, () =>
    random.pick<[JsonValue, JsonValue]>([
      [['put', key(), i], null],
      [['put', key(), i], null],
      [['delete', key()], null],
      [['if', key(), value()], value()],
      [['range', 'a', 'c'], random.chance(0.5) ? {} : { [key()]: random.integer(0, i) }],
    ]),
  )
  const end = random.chance(0.4) ? undefined : i + random.integer(0, 3)
  return op(
    i,
    end,
    'txn',
    steps.map(([step]) => step),
    steps.map(([, result]) => result),
  )
}
