// Workers of node:cluster share the sockets that they listen on, unless they say otherwise.
import { expect, test } from 'vitest'
import { folderWith } from './programs.ts'
import { run } from './user-folder.ts'

test('each worker has a port of its own, and keeps its folder after it has left the primary', async () => {
  const folder = folderWith({
    'main.mjs': `import cluster from 'node:cluster'
import { once } from 'node:events'
import { open } from 'althing'
if (cluster.isPrimary) {
  const workers = ['a', 'b'].map((name) => cluster.fork({ STORE: 'file:./' + name }))
  const addresses = await Promise.all(workers.map(async (worker) => (await once(worker, 'message'))[0]))
  await once(workers[0].disconnect(), 'disconnect')
  const second = await open('file:./a').then(() => 'opened', ({ code }) => code)
  console.log(new Set(addresses).size, second)
  for (const worker of workers) worker.process.kill()
  process.exit()
} else {
  setTimeout(() => {}, 120_000)
  const { actors } = await open(process.env.STORE)
  process.send((await actors.open('carts', { state: {}, methods: { ping() {} } }).host()).address)
}
`,
  })
  expect(await run(folder, process.execPath, 'main.mjs')).toBe('2 conflict')
})
