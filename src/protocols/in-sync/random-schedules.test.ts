import { describe, expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { makeChain } from '../chain/chain.ts'
import type { GroupView, MakeMachine } from '../machine.ts'
import { makePrimaryBackup } from '../primary-backup/primary-backup.ts'
import { ScriptedGroup, timeoutMs } from './scripted-group.test-support.ts'

const nodes = [1, 2, 3, 4, 5]

/** Messages, writes, questions to group 1 and its views in any order, lost, repeated and late; crashes, false news of deaths, snapshots and moves. */
class Schedule {
  readonly group: ScriptedGroup
  readonly #random: SeededRandom
  readonly #views: GroupView[] = []
  readonly #actions: ((id: number) => unknown)[]

  constructor(make: MakeMachine, seed: number) {
    const random = new SeededRandom(seed)
    const group = new ScriptedGroup(make, nodes.slice(0, random.integer(2, 4)), random.pick([1, 1, 2, 3]))
    this.group = group
    this.#random = random
    const often = (count: number, action: (id: number) => unknown) =>
      Array.from({ length: count }, () => action)
    const maybe = (action: (id: number) => unknown) => often(random.pick([0, 1, 2]), action)
    this.#actions = [
      ...often(120, () => this.#take(group.network, (message) => group.deliver(message))),
      ...often(40, (id) => group.persist(id)),
      ...often(random.pick([2, 20]), (id) => group.show(id)),
      ...often(random.pick([2, 10]), () => this.#take(group.claims, (claim) => group.decide(claim))),
      ...often(8, (id) => group.propose(group.leaders[0] ?? id, 'x')),
      ...often(4, (id) => group.read(id)),
      ...often(6, () => group.advance(random.pick([20, 100, 100, 400]))),
      ...often(2, () => group.settle()),
      ...often(2, () => group.endMove()),
      ...maybe(() => group.cutOff(...nodes.filter(() => random.chance(0.3)))),
      ...maybe((id) => this.#restart(id)),
      ...maybe((id) => group.compact(id)),
      ...maybe(() => group.move(random.shuffle(nodes).slice(0, random.integer(1, 4)))),
      ...maybe((id) => group.step(id, { type: 'transferLeadership', to: random.pick(nodes) })),
      ...maybe((id) => group.step(id, { type: 'setEligible', eligible: random.chance(0.7) })),
      ...maybe((id) => {
        const peer = random.pick(nodes.filter((each) => each !== id))
        group.step(id, { type: 'peerUnreachable', peer, isGone: random.chance(0.5) })
      }),
    ]
  }

  act(): void {
    if (this.#views.at(-1) !== this.group.view) this.#views.push(this.group.view)
    this.#random.pick(this.#actions)(this.#random.pick(this.group.running))
  }

  /** Its copy of group 1 may be far behind at first. */
  #restart(id: number): void {
    this.group.crash(id)
    this.group.start(id, this.#random.pick(this.#views.slice(-4)))
  }

  #take<T>(queue: T[], use: (item: T) => void): void {
    const random = this.#random
    if (queue.length === 0) return
    const at = random.chance(0.8) ? 0 : random.integer(0, queue.length - 1)
    const [item] = queue.splice(at, 1) as [T]
    if (random.chance(0.05)) queue.push(item)
    if (!random.chance(0.03)) use(item)
  }
}

/** Throws what the invariants find, and if the group does not come to serve with all its members in sync. */
function runSeed(make: MakeMachine, seed: number): ScriptedGroup {
  const schedule = new Schedule(make, seed)
  const { group } = schedule
  for (let n = 0; n < 1_500; n++) schedule.act()
  group.heal()
  for (const id of group.running) group.step(id, { type: 'setEligible', eligible: true })
  const { members } = group.view
  const isWhole = () =>
    group.inSync.length === members.length && members.every((id) => group.inSync.includes(id))
  for (let n = 0; n < 4 || (n < 30 && !isWhole()); n++) group.run(timeoutMs / 2)
  expect(isWhole(), `in sync: ${group.inSync.join()}`).toBe(true)
  group.propose(group.inSync[0] as number, 'last')
  group.run(100)
  for (const id of members) expect(group.copy(id).commands.at(-1)).toBe('last')
  return group
}

const seeds = Number(process.env['ALTHING_SYNC_SEEDS'] ?? effort(10, 25))

describe.each([
  ['primary-backup', makePrimaryBackup],
  ['chain', makeChain],
])('%s', (_, make) => {
  test('keeps its invariants under any schedule, and serves when the faults end', () => {
    let epochs = 0
    for (let seed = 1; seed <= seeds; seed++) {
      try {
        epochs += runSeed(make, seed).view.sync.epoch
      } catch (cause) {
        throw new Error(`seed ${seed}: ${String(cause)}`, { cause })
      }
    }
    expect(epochs).toBeGreaterThan(3 * seeds)
  })
})
