// A cluster of real processes on each protocol besides raft, under load and SIGKILL. The whole history is judged afterwards.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { open } from 'althing'
import { afterEach, describe, expect, test } from 'vitest'
import { minMembers } from '../../src/cluster/node/cluster-protocol.ts'
import { ensureMemberSecret } from '../../src/programs/node/member-secret.ts'
import { type ConsensusProtocol, protocolCapabilities } from '../../src/protocols/consensus.ts'
import { publicKeyOf } from '../../src/protocols/member-keys.ts'
import { jobStorm } from './fire/job-storm.ts'
import { Load } from './fire/load.ts'
import { killAllChildren } from './support/child.ts'
import { eventually, patienceMs } from './support/eventually.ts'
import { becomesVoter, endsAsRemoved, invite } from './support/joining.ts'
import { type ClusterMember, clusterName, NodeCluster, world } from './support/node-cluster.ts'
import { operator } from './support/operator.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

const clients = [open, open, open]
const snapshots = ['--snapshot-entries', '1000']
const writesBetweenFaults = 80

afterEach(async () => {
  await killAllChildren()
  removeScratchFolders()
})

describe.each(['paxos', 'zab', 'pbft'] as const)('a cluster on %s', (protocol) => {
  test('loses no acknowledged write and stays linearizable when leaders, followers and all members are killed', async () => {
    const cluster = await found(protocol)
    const load = await Load.start(cluster, clients)
    await load.served(writesBetweenFaults)

    const follower = await cluster.follower()
    await follower.kill()
    await cutLogsPastIt(cluster)
    follower.start()
    await follower.ready()

    // Without the leader, every quorum needs the member that came back by a snapshot.
    await (await cluster.leader()).kill()
    await load.served(writesBetweenFaults)

    await cluster.stop()
    for (const member of cluster.members) member.start()
    await cluster.ready()
    await load.served(writesBetweenFaults)

    if (protocolCapabilities[protocol].reconfiguration) await exchangeLeader(cluster)
    else
      await expect(operator(cluster, 'member', 'add')).rejects.toThrow(
        /pbft lacks the capability 'reconfiguration'/,
      )
    await load.served(writesBetweenFaults)

    await load.judge()
    for (const member of cluster.members) expect((await member.ready()).consensus?.protocol).toBe(protocol)
  })
})

/** Only the first start names the protocol: the folders keep it. */
// Its clients run the queue's model themselves.
test('on pbft, every job has its effect once while workers and leaders are killed', {
  tags: 'long',
}, async () => {
  const cluster = await found('pbft')
  const killServer = async (): Promise<void> => {
    const leader = await cluster.leader()
    await leader.kill()
    leader.start()
    await leader.ready()
  }
  const report = await jobStorm(cluster.url, { jobs: 500, kills: 1, places: 2, killServer })
  expect(report).toMatchObject({ lost: [], doubled: [], dead: 0 })
})

async function found(protocol: ConsensusProtocol): Promise<NodeCluster> {
  const cluster = await NodeCluster.create(Math.max(3, minMembers(protocol)))
  const keys = protocolCapabilities[protocol].toleratesLiars
    ? cluster.members.map(makeKey).join(',')
    : undefined
  for (const member of cluster.members) {
    const keyArgs = keys === undefined ? [] : ['--member-secret', secretOf(member), '--member-keys', keys]
    member.servesHttp = false
    member.args = [...snapshots, ...keyArgs]
    member.start({ args: [...member.args, '--protocol', protocol] })
  }
  await cluster.ready()
  return cluster
}

function makeKey(member: ClusterMember): string {
  mkdirSync(member.dataFolder, { recursive: true })
  return `${member.id}=${publicKeyOf(ensureMemberSecret(secretOf(member), world.random).secret)}`
}

function secretOf({ dataFolder }: ClusterMember): string {
  return join(dataFolder, 'member.secret')
}

/** Writes until no running member has the entries that a dead one needs next: only a snapshot can bring it back. */
async function cutLogsPastIt(cluster: NodeCluster): Promise<void> {
  const running = cluster.members.filter(({ isUp }) => isUp)
  const statuses = () => Promise.all(running.map((member) => member.ready()))
  const lastIndex = Math.max(...(await statuses()).map((status) => status.lastIndex))
  await using althing = await open(cluster.url, { world, clusterId: clusterName, timeout: patienceMs })
  const put = () => althing.raw.txn({ then: [{ op: 'put', key: 'filler', value: new Uint8Array(1) }] })
  await eventually('the logs are cut', async () => {
    await Promise.all(Array.from({ length: 1_000 }, put))
    return (await statuses()).every(({ firstIndex }) => firstIndex > lastIndex + 1)
  })
}

/** The new member learns the protocol from its token, and gets a snapshot too. */
async function exchangeLeader(cluster: NodeCluster): Promise<void> {
  await becomesVoter(cluster, await invite(cluster, 'add'))
  await cluster.ready()
  const leader = await cluster.leader()
  await operator(cluster, 'member', 'remove', String(leader.id))
  await endsAsRemoved(leader)
  cluster.takeOut(leader)
}
