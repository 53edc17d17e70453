// What can be seen while a transaction is unfinished. Each bank has a store on a machine of its own.
import { expect, test } from 'vitest'
import { prefixRange } from '../../../core/base/bytes.ts'
import type { World } from '../../../core/contracts/world.ts'
import { type App, simulate, sleep, type TestBed } from '../../../core/block/test-bed.test-support.ts'
import type { BranchCall } from '../../../protocols/commit/branch-rules.ts'
import { accountsIn, accountsPrefix, storeBank } from '../sim/bank.ts'
import { TransactionService } from '../transaction-service.ts'
import type { CommitProtocol } from './coordinator.ts'
import { openClusterNode } from '../../open-node.ts'
import { openClusterStore } from '../../open-stores.ts'

const storeOf = (world: World, bank: string) => openClusterStore(world, { endpoints: [`${bank}:7400`] })
const partyOf = (world: World, bank: string) =>
  new TransactionService({ world, store: storeOf(world, bank) }).storeParticipant(storeBank)
const partiesOf = (world: World) => ({ east: partyOf(world, 'east'), west: partyOf(world, 'west') })

/** Moves 5 from east to west. The coordinator dies when this call has reached east, but not west. */
async function interrupted(app: App, bed: TestBed, protocol: CommitProtocol, call: BranchCall) {
  for (const bank of ['east', 'west'])
    bed.spawn(bank, async (own) => {
      await openClusterNode({
        world: own.world,
        id: 1,
        members: [{ id: 1, address: `${bank}:7400` }],
        clusterId: bank,
      })
      new TransactionService(own).standIn(bank, partiesOf(own.world), '10s')
    })
  const first = bed.spawn('coordinator', async (own) => {
    const { east, west } = partiesOf(own.world)
    const transfer = new TransactionService(own).coordinator(
      'transfer',
      { east, west: { ...west, [call]: () => new Promise(() => {}) } },
      { protocol },
    )
    await transfer.start(
      { east: { account: 'a', amount: -5 }, west: { account: 'a', amount: 5 } },
      { id: 'one' },
    )
  })
  await sleep(app.world, 4_000)
  first.crash()
  const service = new TransactionService(app)
  const seenAt = async (bank: string) => {
    const { balance = 0, pending = 0 } =
      accountsIn((await storeOf(app.world, bank).range(prefixRange(accountsPrefix))).kvs).get('a') ?? {}
    return pending === 0 ? balance : 'in doubt'
  }
  return {
    later: () => sleep(app.world, 60_000).then(() => Promise.all(['east', 'west'].map(seenAt))),
    status: () => service.open('transfer').status('one'),
    // Its own protocol does not matter.
    takeOver: () => service.coordinator('transfer', partiesOf(app.world)),
  }
}

test.each([
  ['2pc', 'prepare', ['in doubt', 0], [0, 0]],
  ['2pc', 'commit', [-5, 'in doubt'], [-5, 5]],
  ['tcc', 'prepare', ['in doubt', 0], [-5, 5]],
  ['saga', 'prepare', [-5, 0], [-5, 5]],
  ['3pc', 'prepare', [0, 0], [0, 0]],
  ['3pc', 'precommit', [-5, 5], [-5, 5]],
  ['3pc', 'commit', [-5, 5], [-5, 5]],
] as const)(
  '%s whose coordinator dies during %s shows %j, until another finishes it as %j',
  (protocol, call, meanwhile, atLast) =>
    simulate(async (app, bed) => {
      const { later, takeOver, status } = await interrupted(app, bed, protocol, call)
      expect(await later()).toEqual(meanwhile)
      expect((await status()).actions).toEqual(call === 'prepare' ? ['cancel'] : [])
      takeOver()
      expect(await later()).toEqual(atLast)
      expect((await status()).state).toBe(atLast[0] === 0 ? 'aborted' : 'completed')
    }),
)

test('3pc with stand-ins loses money in a partition, and parks the transaction for an operator', () =>
  simulate(async (app, bed) => {
    const { later, takeOver, status } = await interrupted(app, bed, '3pc', 'precommit')
    const mend = bed.simulation.network.partition(['east'], ['west'])
    expect(await later()).toEqual([-5, 0])
    mend()
    takeOver()
    expect(await later()).toEqual([-5, 0])
    expect((await status()).parked).toMatch(/east: cannot abort .* it is committed/)
  }))

test('a party that is away does not keep the others in doubt', () =>
  simulate(async (app, bed) => {
    const { takeOver, status } = await interrupted(app, bed, '2pc', 'prepare')
    bed.isolate('west')
    takeOver()
    await sleep(app.world, 60_000)
    expect(await status()).toMatchObject({
      decision: 'abort',
      steps: [{ state: 'undone' }, { state: 'undoing', error: expect.any(String) }],
    })
  }))
