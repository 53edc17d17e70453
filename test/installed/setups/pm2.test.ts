// Three workers in pm2's cluster mode, which is node:cluster, with the configuration of docs/start/setups.md.
import { join } from 'node:path'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { open } from '../../../src/index.ts'
import { waitTimeoutMs } from '../../levels/level.ts'
import { removeScratchFolders } from '../../processes/support/scratch-folder.ts'
import { DevNode } from '../servers.ts'
import { run } from '../user-folder.ts'
import { documentedFiles, projectWith, writeFiles } from './projects.ts'

afterAll(removeScratchFolders)

const worker = `import { setTimeout as sleep } from 'node:timers/promises'
import { open, shutdown } from 'althing'
const althing = await open(process.env.ALTHING_URL)
await althing.actors.open('carts', { state: {}, methods: { who: () => process.pid } }).host({ ttl: '30s' })
althing.queues.open('greetings').process(async ({ data }) => {
  await althing.store.update('starts', (count) => (count ?? 0) + 1)
  while (data.isSlow && !althing.isLeaving) await sleep(100)
  if (data.isSlow) await sleep(3_000)
  return 'hello, ' + data.name
})
shutdown({ althing })
`

test('workers share jobs and actors, and finish a job before they are reloaded', async () => {
  const folder = await projectWith('pm2@7.0.4')
  writeFiles(folder, { ...documentedFiles('ecosystem.config.cjs'), 'worker.mjs': worker })
  const node = await DevNode.start()
  onTestFinished(() => node.stop())
  const variables = [
    `PM2_HOME=${join(folder, 'pm2')}`,
    'PM2_DISABLE_VERSION_CHECK=true',
    'PM2_DISCRETE_MODE=true',
  ]
  const pm2 = (...args: readonly string[]) =>
    run(folder, 'env', ...variables, `ALTHING_URL=${node.url}`, 'node_modules/.bin/pm2', ...args)
  onTestFinished(async () => void (await pm2('kill')))
  await pm2('start', 'ecosystem.config.cjs')

  await using althing = await open(node.url)
  const greetings = althing.queues.open('greetings')
  expect(await (await greetings.add({ name: 'ada' })).result()).toBe('hello, ada')

  const carts = althing.actors.open('carts', { state: {}, methods: { who: () => 0 } })
  const hosts = async () =>
    new Set(await Promise.all(Array.from({ length: 60 }, (_, i) => carts.call(`cart-${i}`, 'who')))).size
  await expect.poll(hosts, { timeout: waitTimeoutMs }).toBe(3)

  const starts = async () => (await althing.store.get('starts'))?.value
  const slow = await greetings.add({ name: 'ben', isSlow: true })
  await expect.poll(starts, { timeout: waitTimeoutMs }).toBe(2)
  await pm2('reload', 'all')
  expect(await starts()).toBe(2)
  expect(await slow.result()).toBe('hello, ben')
})
