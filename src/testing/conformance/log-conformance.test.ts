import { describe, expect, test } from 'vitest'
import type { Log } from '../../core/contracts/log.ts'
import { logConformance } from './log-conformance.ts'
import { runLogConformance } from './run-conformance.ts'
import { simulate } from './simulated-bed.test-support.ts'
import { openLocalStore } from '../../blocks/open-stores.ts'

/** Replaces members of a right log. */
type Mistake = (log: Log) => Partial<Log>

const mistakes: readonly { readonly name: string; readonly area: string; readonly make: Mistake }[] = [
  {
    name: 'accepts a setting that it does not claim',
    area: 'declarations',
    make: (log) => ({ capabilities: { ...log.capabilities, compaction: false } }),
  },
  {
    name: 'lists topics in another order',
    area: 'topics',
    make: (log) => ({ topics: async () => (await log.topics()).toReversed() }),
  },
  {
    name: 'takes an absent value for an empty one',
    area: 'records',
    make: (log) => ({
      append: (to, request) =>
        log.append(to, {
          ...request,
          records: request.records.map((each) => ({ value: new Uint8Array(0), ...each })),
        }),
    }),
  },
  {
    name: 'ignores bytesMax',
    area: 'reads',
    make: (log) => ({ read: (from, request) => log.read(from, { ...request, bytesMax: undefined }) }),
  },
  {
    name: 'passes over the records of the very time asked for',
    area: 'offsets',
    make: (log) => ({ offsetAt: (of, timeMs) => log.offsetAt(of, timeMs + 1) }),
  },
  {
    name: 'ignores stamps',
    area: 'stamps',
    make: (log) => ({ append: (to, request) => log.append(to, { ...request, producer: undefined }) }),
  },
  {
    name: 'commits what is aborted',
    area: 'markers',
    make: (log) => ({
      endTransaction: async (of, marker) => log.endTransaction?.(of, { ...marker, outcome: 'commit' }),
    }),
  },
  {
    name: 'trims although the signal has fired',
    area: 'calls',
    make: (log) => ({ trim: (of, offset) => log.trim(of, offset) }),
  },
]

/** The names of the cases that fail on the embedded engine, in the simulator. */
function failuresOf(make: Mistake, area: string): Promise<string[]> {
  return simulate(async (world) => {
    const store = await openLocalStore({ world })
    const open = async (): Promise<Log> => {
      const log = await store.openLog()
      const members = make(log)
      return new Proxy(log, {
        get: (_, name) => {
          const member: unknown = Reflect.get(members, name) ?? Reflect.get(log, name)
          return typeof member === 'function' ? (member.bind(log) as unknown) : member
        },
      })
    }
    const first = await open()
    const cases = logConformance({ capabilities: first.capabilities }).filter((each) => each.area === area)
    const { failed } = await runLogConformance(cases, { world, open })
    await first.close()
    await store.close()
    return failed.map((result) => result.case.name)
  })
}

describe('the conformance suite of logs', () => {
  test.each(mistakes)('finds a log that $name', async ({ area, make }) => {
    expect(await failuresOf(() => ({}), area)).toEqual([])
    expect(await failuresOf(make, area)).not.toEqual([])
  })
})
