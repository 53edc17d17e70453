import { pause } from '../../../core/contracts/waiting.ts'
import { ShardFinder } from '../model/shard-map.ts'
import { mustComeIn } from '../../../testing/store-simulation/within.ts'
import { registers } from './keys.ts'
import { levelsOf } from './levels.ts'
import { healingLimitMs, until } from './shard-healing.ts'
import type { ShardUser } from './shard-user.ts'
import type { ShardRun } from './simulate-shards.ts'

/** By then a copy knows that it is cut off. */
const noticedMs = 4_000
/** A client gives each silent copy two seconds. */
const allCopiesTriedMs = 5_500

/** Cuts one copy of a shard and one client off from all else. The copy must do what the partition policy says, no more and no less, and the majority must go on. */
export async function cutOffOneCopy(run: ShardRun): Promise<void> {
  const { bed, registers: history } = run
  const { simulation, cluster, configuration } = bed
  const { onPartition } = configuration.settings
  const mustCome = mustComeIn(simulation)
  const random = simulation.random('minority')
  const key = random.pick(registers)
  const [shard] = new ShardFinder(bed.map).of({ key })
  const { members = [] } = cluster.records.groups.find(({ id }) => id === shard?.id) ?? {}
  const { id, address } = random.pick(bed.nodes.filter((node) => members.includes(node.id)))
  let rejoin = (): void => {}
  const cutOff = async (user: ShardUser): Promise<void> => {
    await until(user, () => history.get(user, user.name, key, 'eventual'))
    const side = [`node${id}`, 'minority']
    const isOutside = (host: string): boolean => !side.includes(host)
    const isInside = (host: string): boolean => side.includes(host)
    const conditions = { isBlocked: true }
    const undos = [
      simulation.network.impair({ from: isInside, to: isOutside, conditions }),
      simulation.network.impair({ from: isOutside, to: isInside, conditions }),
    ]
    rejoin = () => undos.forEach((undo) => undo())
    await pause(user.world, noticedMs)
    await tryAll(run, user, key, id)
  }
  const minority = bed.spawn('minority', cutOff, [address])
  await mustCome('calls-end', 'the calls of the minority have ended', healingLimitMs, () => minority.isDone)
  const majority = bed.spawn('majority', (user) => until(user, () => history.put(user, user.name, [key])))
  await mustCome('makes-progress', 'the majority takes a write', healingLimitMs, () => majority.isDone)
  rejoin()
  run.counts[`minority: ${onPartition}`] = 1
}

async function tryAll(
  { registers: history, bed }: ShardRun,
  user: ShardUser,
  key: string,
  node: number,
): Promise<void> {
  const { settings } = user.configuration
  const { onPartition, replication } = settings
  const patient = { timeoutMs: allCopiesTriedMs }
  const expect = async (
    what: string,
    isDue: boolean,
    call: (process: string) => Promise<boolean>,
  ): Promise<void> => {
    const process = `${user.name} ${what}`
    let isServed = await call(process)
    // A write that went to a silent copy is not sent again by the client.
    for (let left = settings.replicas; isDue && !isServed && left > 0; left--) isServed = await call(process)
    if (isServed === isDue) return
    const did = isServed ? `served ${what}` : `refused ${what}: ${history.calls.lastFailure}`
    bed.violated('partition-policy', `node ${node} was cut off under the policy ${onPartition}, and ${did}`)
  }
  const alone = replication === 'quorum' ? { quorum: { w: 1 } } : {}
  const needOthers = ['linearizable', 'bounded', ...(onPartition === 'continue' ? [] : ['quorum'])]
  const strong = levelsOf(settings).filter((level) => needOthers.includes(level))
  await Promise.all([
    expect('a weak read', onPartition !== 'refuse', (process) =>
      history.get(user, process, key, 'eventual', patient),
    ),
    ...strong.map((level) =>
      expect(`a ${level} read`, false, (process) => history.get(user, process, key, level, patient)),
    ),
    expect('a write', onPartition === 'continue', (process) =>
      history.put(user, process, [key], { ...patient, ...alone }),
    ),
  ])
}
