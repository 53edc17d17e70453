// What `althing access role grant --block` grants is enough for the block, and reaches no further than it says.
import { open } from 'althing'
import { expect, test } from 'vitest'
import { covering } from '../levels/level.ts'
import { OwnerMap } from '../../src/blocks/gateway/balancing/owner-map.ts'
import { type BlockName, blocks } from '../../src/blocks/services.ts'
import { blockGrants, blockPermissions, reportKeys } from '../../src/programs/command/access/block-grants.ts'
import type { Grant } from '../../src/cluster/access/grants.ts'
import { prefixRange } from '../../src/core/base/bytes.ts'
import { readText } from '../architecture/source-tree.ts'
import { names } from '../random-program/block-use.ts'
import { runBlock, sleep } from '../random-program/random-program.ts'
import { url, withGuardedNode } from './guarded-node.ts'

/** Shards hold the application's own keys, so they are granted with `--group`. */
const granted = (Object.keys(blocks) as BlockName[]).filter((block) => block !== 'shards')

const ownKeys = ['locked/', 'prices/', 'copy/', 'stock/'].map(
  (prefix): Grant => ({ ...prefixRange(prefix), rights: ['read', 'write'] }),
)

/** The other blocks that a block's part of the random program calls itself. */
const alsoUsed: Partial<Record<BlockName, readonly string[]>> = {
  bus: ['queues:bound-*'],
  compute: ['atomics'],
  resilience: ['atomics'],
  sessions: ['atomics'],
  streams: ['topics:clicks', 'topics:totals'],
}

const usedNames: Partial<Record<BlockName, readonly string[]>> = {
  actors: ['accounts'],
  atomics: names,
  barriers: names,
  config: ['shop'],
  counters: names,
  discovery: ['api'],
  elections: names,
  latches: names,
  locks: names,
  semaphores: names,
  topics: ['orders', 'accounts', 'prices'],
}

function expectToRun(block: BlockName, given: readonly string[]): Promise<void> {
  return withGuardedNode(async ({ world, token, allow, denials, logged }) => {
    await allow([...blockGrants([...given, ...(alsoUsed[block] ?? [])]), ...ownKeys])
    await runBlock(world, block, { url, shardedUrl: url, options: { token } }, 70_000)
    // `files.check()` tries this operator's call, and goes on without it.
    const denied = (await denials()).filter((line) => !line.includes('"blocks.status"'))
    expect(denied, logged.join('\n')).toEqual([])
  })
}

// A block that runs when limited to some names also runs with all of them.
test.each(covering(granted, (block) => !(block in usedNames)))(
  '%s is refused nothing with its own permissions',
  (block) => expectToRun(block, [block]),
)

test.each(Object.entries(usedNames))('%s is refused nothing when limited to %j', (block, used) =>
  expectToRun(
    block as BlockName,
    used.map((name) => `${block}:${name}`),
  ),
)

test('a grant reaches no other name or block, and readers cannot write', () =>
  withGuardedNode(async ({ world, token, allow, denials }) => {
    await allow(
      blockGrants(['queues:mail', 'counters:a/', 'locks:jobs/*', 'config-reader:shop', 'discovery-reader']),
    )
    await using althing = await open(url, { world, token })
    const { queues, counters, locks, config, discovery, store } = althing
    queues.open('mail').process(() => 'sent')
    expect(await (await queues.open('mail').add(1)).result()).toBe('sent')
    await counters.add('a/')
    await locks.acquire('jobs/7')
    await config.open('shop').ready
    await discovery.watch('api').ready
    await sleep(world, 30_000)
    expect(await denials()).toEqual([])
    for (const call of [
      () => queues.open('mails').add(1),
      () => counters.add('a/b'),
      () => locks.acquire('jobs'),
      () => config.get('shop2'),
      () => config.set('shop', { pool: 1 }, { author: 'ada' }),
      () => discovery.register({ service: 'api', address: '127.0.0.1:1' }),
      () => althing.elections.campaign('mail'),
      () => store.get('mail'),
    ])
      await expect(call(), String(call)).rejects.toMatchObject({ code: 'permission-denied' })
  }))

test("actor-routing finds owners as soon as it is granted, and cannot read the hosts' secrets", () =>
  withGuardedNode(async ({ world, token, rootToken, allow, logged }) => {
    await using hosting = await open(url, { world, token: rootToken })
    await hosting.actors.open('agent', { state: {}, methods: {} }).host({ instance: 'a' })
    await allow(blockGrants(['gateway']))
    await using gateway = await open(url, { world, token })
    const owners = new OwnerMap({ store: gateway.raw, world }, 'agent')
    await sleep(world, 3_000)
    expect(logged).toEqual([expect.stringContaining('could not read the owners')])
    await allow(blockGrants(['actor-routing:agent']))
    await sleep(world, 10_000)
    expect(owners.instanceOf('42')).toBe('a')
    owners.close()
    const hosts = gateway.raw.range(prefixRange('/althing/actors/agent/live/hosts/'))
    await expect(hosts).rejects.toMatchObject({ code: 'permission-denied' })
  }))

test('blocks run on a sharded store with --group', () =>
  withGuardedNode(async ({ world, token, rootToken, allow }) => {
    const sharded = `${url}?shards=jobs&count=2`
    await (await open(sharded, { world, token: rootToken })).close()
    await allow(blockGrants(['queues', 'elections'], 'jobs'))
    for (const block of ['queues', 'elections'] as const)
      await runBlock(world, block, { url: sharded, shardedUrl: url, options: { token } }, 0)
    await using own = await open(url, { world, token })
    await expect(own.queues.open('a').add(1)).rejects.toMatchObject({ code: 'permission-denied' })
  }))

test.each(['docs', 'docs/zh-CN'])('the table in %s lists what the blocks declare', (folder) => {
  const page = readText(`${folder}/operations/security.md`)
  const cell = (keys: readonly string[] = []) => keys.map((key) => ` \`${key}\``).join(',')
  expect(page.split('\n').filter((line) => line.startsWith('| `'))).toEqual(
    [...blockPermissions].map(([name, { write, read }]) => `| \`${name}\` |${cell(write)} |${cell(read)} |`),
  )
  for (const key of reportKeys) expect(page).toContain(`\`${key.replace('/althing/', '')}\``)
})
