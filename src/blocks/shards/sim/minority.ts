import { pause } from '../../../core/contracts/waiting.ts'
import { ShardFinder } from '../model/shard-map.ts'
import { mustComeIn } from '../../../testing/store-simulation/within.ts'
import { registers } from './keys.ts'
import { levelsOf } from './levels.ts'
import { healingLimitMs, until } from './shard-healing.ts'
import type { ShardUser } from './shard-user.ts'
import type { ShardRun } from './simulate-shards.ts'

/** The time after which a replica knows that it is cut off. */
const noticedMs = 4_000
/** Enough time to try every replica, since a client gives each silent one two seconds. */
const allReplicasTriedMs = 5_500

/** Isolates a replica and a client. The replica must follow its partition policy, and the majority must continue. */
export async function cutOffOneReplica(run: ShardRun): Promise<void> {
  const { testbed, registers: history } = run
  const { simulation, cluster, configuration } = testbed
  const { onPartition } = configuration.settings
  const waitFor = mustComeIn(simulation)
  const random = simulation.random('minority')
  const key = random.pick(registers)
  const [shard] = new ShardFinder(testbed.map).of({ key })
  const { members = [] } = cluster.records.groups.find(({ id }) => id === shard?.id) ?? {}
  const { id, address } = random.pick(testbed.nodes.filter((node) => members.includes(node.id)))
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
  const minority = testbed.spawn('minority', cutOff, [address])
  await waitFor('calls-end', 'the calls of the minority have ended', healingLimitMs, () => minority.isDone)
  const majority = testbed.spawn('majority', (user) => until(user, () => history.put(user, user.name, [key])))
  await waitFor('makes-progress', 'the majority takes a write', healingLimitMs, () => majority.isDone)
  rejoin()
  run.counts[`minority: ${onPartition}`] = 1
}

/** Makes each kind of call at the isolated replica, and checks that it is served only if the policy allows. */
async function tryAll(
  { registers: history, testbed }: ShardRun,
  user: ShardUser,
  key: string,
  node: number,
): Promise<void> {
  const { settings } = user.configuration
  const { onPartition, replication } = settings
  const longTimeout = { timeoutMs: allReplicasTriedMs }
  const expect = async (
    what: string,
    mustServe: boolean,
    call: (process: string) => Promise<boolean>,
  ): Promise<void> => {
    const process = `${user.name} ${what}`
    let isServed = await call(process)
    // The client does not resend a write that went to a silent replica, so try once for each.
    for (let left = settings.replicas; mustServe && !isServed && left > 0; left--)
      isServed = await call(process)
    if (isServed === mustServe) return
    const behavior = isServed ? `served ${what}` : `refused ${what}: ${history.calls.lastFailure}`
    testbed.violated(
      'partition-policy',
      `node ${node} was cut off under the policy ${onPartition}, and ${behavior}`,
    )
  }
  const singleReplicaQuorum = replication === 'quorum' ? { quorum: { w: 1 } } : {}
  const levelsNeedingPeers = ['linearizable', 'bounded', ...(onPartition === 'continue' ? [] : ['quorum'])]
  const strong = levelsOf(settings).filter((level) => levelsNeedingPeers.includes(level))
  await Promise.all([
    expect('a weak read', onPartition !== 'refuse', (process) =>
      history.get(user, process, key, 'eventual', longTimeout),
    ),
    ...strong.map((level) =>
      expect(`a ${level} read`, false, (process) => history.get(user, process, key, level, longTimeout)),
    ),
    expect('a write', onPartition === 'continue', (process) =>
      history.put(user, process, [key], { ...longTimeout, ...singleReplicaQuorum }),
    ),
  ])
}
