// The refusal of older releases on real servers.
import { type Althing, open } from 'althing'
import { afterAll, describe, expect, test } from 'vitest'
import { importOf } from '../../conformance/last-release.test-support.ts'
import { killAllChildren } from '../../processes/support/child.ts'
import { eventually } from '../../processes/support/eventually.ts'
import { NodeCluster } from '../../processes/support/node-cluster.ts'
import { cachedRelease } from '../../processes/support/previous-release.ts'
import { removeScratchFolders } from '../../processes/support/scratch-folder.ts'
import { setUps, singleServer } from '../outside-servers.ts'

afterAll(() => killAllChildren().then(removeScratchFolders))

const engines = [
  ...Object.entries(setUps).map(([name, { store }]) => ({ name, ...store })),
  { name: 'a cluster', missing: undefined, start: () => NodeCluster.startInsecure(1) },
]

async function serve({ queues, compute }: Althing, label: string): Promise<void> {
  queues.open('mail').process(() => label)
  await compute.work({ tasks: { label: () => label } })
}

async function labelsOf({ queues, compute }: Althing): Promise<Set<unknown>> {
  const mail = queues.open('mail')
  const runJob = async () => await mail.result((await mail.add(1)).id)
  const runs = Array.from({ length: 6 }, () => [runJob(), compute.run('label', null)])
  return new Set(await Promise.all(runs.flat()))
}

describe.for([
  { version: '0.6.0', commit: '9cfd5c5f' },
  { version: '0.5.0', commit: '3928da52' },
])('beside $version', ({ version, commit }) => {
  for (const { name, missing, start } of engines)
    test(`workers on ${name} wait until the old ones have stopped`, {
      tags: name === 'redis' && version === '0.6.0' ? [] : ['long'],
    }, async (context) => {
      if (missing !== undefined) return context.skip(missing)
      const older = await importOf(commit, context)
      const server = await start()
      context.onTestFinished(() => server.stop())
      await using old = await older.open(server.url, singleServer)
      await serve(old, 'old')
      expect(await labelsOf(old)).toEqual(new Set(['old']))

      const refusals: string[] = []
      const log = (level: string, message: string, fields?: object): void => {
        if (level === 'warn' && message.startsWith('refusing to start work'))
          refusals.push(JSON.stringify(fields))
      }
      await using althing = await open(server.url, { ...singleServer, logger: { log } })
      const serving = serve(althing, 'new')
      await eventually('both workers refuse', () => refusals.length >= 2)
      for (const refusal of refusals) expect(refusal).toContain(`process ${process.pid} (${version})`)
      expect(await labelsOf(old)).toEqual(new Set(['old']))
      await old.close()
      await serving
      expect(await labelsOf(althing)).toEqual(new Set(['new']))
    })
})

test('a node refuses the nodes of 0.3, which go on, and join it once they are upgraded', {
  tags: 'long',
}, async ({ skip, onTestFinished }) => {
  const release = await cachedRelease('90648135')
  if ('missing' in release) return skip(release.missing)
  const cluster = await NodeCluster.startInsecure(3, { script: release.command })
  onTestFinished(() => cluster.stop())
  const write = async (key: string, url = cluster.url) => {
    await using althing = await open(url, { timeout: '1m' })
    await althing.store.put(key, true)
    return (await althing.raw.range({ key: 'a', end: 'z' })).count
  }
  await write('before')
  const [first, second, third] = [cluster.member(1), cluster.member(2), cluster.member(3)]
  await first.stop()
  const upgraded = first.start()
  await eventually('it names the step', () =>
    /node [23] runs a release that is too old.*Upgrade from an older release/.test(upgraded.errors),
  )
  expect(await write('beside', `althing://${second.address},${third.address}`)).toBe(2)
  for (const member of [second, third]) await member.stop()
  for (const member of [second, third]) member.start()
  await Promise.all(cluster.members.map((member) => member.ready()))
  expect(await write('after')).toBe(3)
})
