import { describe, expect, test } from 'vitest'
import { asAlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { ConsensusProtocol } from '../../protocols/consensus.ts'
import { publicKeyOf } from '../../protocols/member-keys.ts'
import { simulatedKeys } from '../../testing/store-simulation/simulated-keys.ts'
import type { ClusterNodeOptions } from './cluster-node-options.ts'
import { clusterProtocolOf, type MemberKeys, quorumOf } from './cluster-protocol.ts'
import { eventually, GrowingCluster, get, put, sleep } from './growing-cluster.test-support.ts'
import { decodeJoinToken } from '../members/join-token.ts'
import { NodeClient } from '../client/node-client.ts'
import { encodeRefusal } from '../client/protocol.ts'
import { removedMember } from '../members/admission.ts'

const keys = simulatedKeys('pbft', 4)
const ownKeys = keys.get(1) as MemberKeys
const strangerKey = publicKeyOf(new Uint8Array(32).fill(99))
const onPbft = (id: number): Partial<ClusterNodeOptions> => ({ protocol: 'pbft', keys: keys.get(id) })

async function restart(cluster: GrowingCluster, world: World, id: number): Promise<void> {
  cluster.processOf(id).crash('power')
  cluster.nodes.delete(id)
  cluster.ends.delete(id)
  cluster.processOf(id).start()
  const isSettled = (): boolean => cluster.ends.has(id) || cluster.nodes.get(id)?.status().isReady === true
  await eventually(world, `node ${id} is ready, or has ended`, isSettled)
}

test('a quorum is a majority, and over two thirds where members may lie', () => {
  expect([1, 2, 3, 4, 5].map((voters) => quorumOf('zab', voters))).toEqual([1, 2, 2, 3, 3])
  expect([4, 5, 7, 10].map((voters) => quorumOf('pbft', voters))).toEqual([3, 4, 5, 7])
})

describe('a node refuses to start', () => {
  const pbft = { voters: [1, 2, 3, 4], protocol: 'pbft' } as const
  const withKeys = (publicKeys: MemberKeys['publicKeys']) => ({ keys: { ...ownKeys, publicKeys } })
  const { 4: _, ...ofThree } = ownKeys.publicKeys

  test.each([
    ['without keys', {}, pbft, /pbft needs this node's secret/],
    [
      'with too few keys',
      withKeys(ofThree),
      pbft,
      /given for members 1, 2, 3, but the members are 1, 2, 3, 4/,
    ],
    [
      'with the key of a stranger',
      withKeys({ ...ofThree, 5: strangerKey }),
      pbft,
      /given for members 1, 2, 3, 5/,
    ],
    ['with the secret of another', { keys: keys.get(2) }, pbft, /public key of member 1/],
    ['with keys that nothing uses', { keys: ownKeys }, { voters: [1] }, /raft does not use them/],
    [
      'with too few members',
      { keys: ownKeys },
      { ...pbft, voters: [1, 2, 3] },
      /is 3, but must be at least 4/,
    ],
    ['to join fixed members', { keys: ownKeys }, { ...pbft, voters: [] }, /cannot join.*'reconfiguration'/],
    [
      'with lease reads',
      { raft: { leaseDriftMax: 0.1 } },
      { voters: [1], protocol: 'zab' },
      /zab lacks.*'leaseReads'/,
    ],
    ['with an id that no ballot names', {}, { voters: [1, 1e6], protocol: 'paxos' }, /ids up to 999999/],
    ['on a protocol that is none for a cluster', {}, { voters: [1], protocol: 'chain' }, /cannot run/],
  ] as const)('%s', (_, requested, beginning, problem) => {
    expect(() => clusterProtocolOf({ id: 1, ...requested }, beginning)).toThrow(problem)
  })
})

test('a folder keeps its protocol: a restart needs no name, and another name is refused', async () => {
  let protocol: ConsensusProtocol | undefined = 'paxos'
  const cluster = new GrowingCluster(1, 1, () => ({ protocol }))
  await cluster.client(async (world) => {
    await put(cluster.store(world), 'k', 'v')
    protocol = 'raft'
    await restart(cluster, world, 1)
    expect(cluster.ends.get(1)).toMatchObject({
      code: 'conflict',
      message: expect.stringContaining('cluster on paxos, not on raft'),
    })
    protocol = undefined
    await restart(cluster, world, 1)
    expect(cluster.nodes.get(1)?.status().consensus).toMatchObject({ protocol: 'paxos', faultsTolerated: 0 })
    expect(await get(cluster.store(world), 'k')).toBe('v')
  })
})

test('raft stays unnamed on the disk and in tokens', async () => {
  const cluster = new GrowingCluster(1, 1, { protocol: 'raft' })
  await cluster.client(async (world) => {
    await restart(cluster, world, 1)
    expect(cluster.nodes.get(1)?.storage.groups.get(1)?.restored.initialConfiguration).not.toHaveProperty(
      'protocol',
    )
    const { token } = await cluster.operate(world, 'member.add')
    expect(decodeJoinToken(String(token))).not.toHaveProperty('protocol')
  })
})

test('a founder with another protocol is refused, says why, and may start again with an empty folder', async () => {
  let third: ConsensusProtocol = 'raft'
  const cluster = new GrowingCluster(2, 3, (id) => ({ protocol: id === 3 ? third : 'zab' }))
  await cluster.client(async (world) => {
    await put(cluster.store(world), 'k', 'v')
    await sleep(world, 3_000)
    expect(cluster.nodes.get(3)?.status().problem).toMatch(/node \d runs zab, but node 3 runs raft/)
    third = 'zab'
    cluster.processOf(3).crash('power')
    cluster.processOf(3).disk.wipe()
    cluster.processOf(3).start()
    await eventually(world, 'node 3 has the key', () => cluster.nodes.get(3)?.status().keys === 1)
  })
})

test('a named group runs paxos or zab, without the lease reads of its cluster, but not pbft', async () => {
  const cluster = new GrowingCluster(3, 3, { raft: { leaseDriftMax: 0.1 } })
  await cluster.client(async (world) => {
    for (const protocol of ['paxos', 'zab']) {
      await cluster.operate(world, 'group.create', { name: protocol, protocol })
      await put(cluster.store(world, protocol), 'k', protocol)
      expect(await get(cluster.store(world, protocol), 'k')).toBe(protocol)
    }
    expect(await cluster.refusal(world, 'group.create', { name: 'b', protocol: 'pbft' })).toMatchObject({
      code: 'missing-guarantee',
      details: { protocol: 'pbft', capability: 'reconfiguration' },
    })
    const listed = await cluster.operate(world, 'group.list')
    expect(listed).toMatchObject([{ name: 'default' }, { protocol: 'paxos' }, { protocol: 'zab' }])
  })
})

describe('a cluster on pbft', () => {
  test('refuses what the protocol lacks, and changes nothing', async () => {
    const cluster = new GrowingCluster(4, 4, onPbft)
    await cluster.client(async (world) => {
      await sleep(world, 3_000)
      const { id, address, host } = cluster.leader ?? expect.fail('nobody leads')
      const { revision } = host.model
      const lacks = (capability: string) => ({
        code: 'missing-guarantee',
        outcome: 'none',
        details: { protocol: 'pbft', capability },
      })
      for (const [call, argument, capability] of [
        ['member.add', { learner: true }, 'reconfiguration'],
        ['member.remove', { id: 2, force: true }, 'reconfiguration'],
        ['member.replace', { dead: 2, force: true }, 'reconfiguration'],
        ['member.updateAddress', { id: 2, address: 'other:7400' }, 'reconfiguration'],
        ['member.promote', { id: 2 }, 'learners'],
        ['node.drain', null, 'transfer'],
      ] as const)
        expect(await cluster.refusal(world, call, argument), call).toMatchObject(lacks(capability))
      const client = await NodeClient.open(world, address)
      expect(await client.transferLeadership((id % 4) + 1).catch(asAlthingError)).toMatchObject(
        lacks('transfer'),
      )
      await sleep(world, 3_000)
      expect([cluster.leader?.id, host.model.revision]).toEqual([id, revision])
      expect(cluster.running.map((node) => node.status().problem)).toEqual(Array(4).fill(undefined))
    })
  })

  test('tells a node that was given wrong public keys', async () => {
    const other = simulatedKeys('pbft', 7).get(7)?.publicKeys ?? {}
    const publicKeys = {
      1: other[5] as string,
      2: other[6] as string,
      3: other[7] as string,
      4: other[4] as string,
    }
    const wrong = { ...(keys.get(4) as MemberKeys), publicKeys }
    const cluster = new GrowingCluster(5, 4, (id) => ({ ...onPbft(id), ...(id === 4 && { keys: wrong }) }))
    await cluster.client(async (world) => {
      await sleep(world, 3_000)
      expect(cluster.nodes.get(4)?.status().problem).toMatch(
        /node \d has another public key than node 4 was given/,
      )
    })
  })

  test('keeps its members when one liar says that they were removed', async () => {
    const cluster = new GrowingCluster(6, 4, onPbft)
    await cluster.client(async (world) => {
      cluster.processOf(4).crash('power')
      let lies = 0
      const lie = async ({ network }: World): Promise<void> => {
        await network.listen('node4:7400', (connection) => {
          const frame = (): void => {
            lies++
            connection.send(encodeRefusal(removedMember(1)))
          }
          connection.handle({ frame, closed: () => {} })
        })
      }
      cluster.simulation.process('liar', lie, { host: 'node4' })
      await sleep(world, 5_000)
      expect(lies).toBeGreaterThan(2)
      expect([...cluster.ends]).toEqual([])
      await put(cluster.store(world), 'k', 'v')
    })
  })
})
