import { expect } from 'vitest'
import type { Booking } from '../sim/bank.ts'
import type { Participant } from './participant.ts'

/** Calls, with `!` before those that must be refused, and the balance afterwards. */
const sequences: [string, number][] = [
  ['prepare prepare commit commit prepare !abort', 5],
  ['prepare abort abort !commit !prepare', 0],
  ['abort !prepare abort', 0],
  ['!commit prepare commit', 5],
  ['prepare precommit precommit commit precommit', 5],
  ['prepare precommit abort !precommit', 0],
  ['prepare commit compensate compensate !commit !prepare', 0],
  ['prepare compensate !commit', 0],
  ['compensate !prepare', 0],
]

/** Repeated, late and racing calls. `read` gives an account, if it exists. */
export async function expectContract(
  party: Participant<Booking>,
  read: (account: string) => Promise<unknown>,
  prefix = 'tx',
) {
  const call = (name: string, id: string, more = {}) =>
    party[name as 'prepare']({ id, attempt: 1 }, { account: id, amount: 5, ...more })
  const expectBalance = async (id: string, balance: number) =>
    expect<unknown>([id, (await read(id)) ?? { balance: 0, pending: 0 }]).toEqual([
      id,
      { balance, pending: 0 },
    ])
  for (const [i, [sequence, balance]] of sequences.entries()) {
    if (sequence.match(/\w+/g)?.some((name) => party[name as 'prepare'] === undefined)) continue
    const id = `${prefix}.${i}`
    for (const name of sequence.split(' '))
      await (name.startsWith('!')
        ? expect(call(name.slice(1), id)).rejects.toThrow('cannot')
        : call(name, id))
    await expectBalance(id, balance)
    expect(await party.state?.({ id, attempt: 1 })).toBe(balance === 0 ? 'aborted' : 'committed')
  }
  await expect(call('prepare', `${prefix}.no`, { isRefused: true })).rejects.toThrow('closed')
  await expectBalance(`${prefix}.no`, 0)
  for (const [end, balance] of [
    ['abort', 0],
    ['commit', 5],
  ] as const) {
    const id = `${prefix}.race-${end}`
    if (end === 'commit') await call('prepare', id)
    await Promise.allSettled(['prepare', end, 'prepare', end].map((name) => call(name, id)))
    await call(end, id)
    await expectBalance(id, balance)
  }
}
