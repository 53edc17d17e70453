// A Next.js app on a `file:` store, with Althing external and bundled.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { reservePorts } from '../../engines/servers/reserve-ports.ts'
import { waitTimeoutMs } from '../../levels/level.ts'
import { removeScratchFolders } from '../../processes/support/scratch-folder.ts'
import { env, run } from '../user-folder.ts'
import { documentedFiles, projectWith, writeFiles } from './projects.ts'

const files = {
  ...documentedFiles('lib/althing.js'),
  'next.config.mjs': "export default { serverExternalPackages: ['althing'] }",
  'app/greet/route.js': `import { getAlthing } from '../../lib/althing.js'
let worker
export async function POST() {
  const queue = (await getAlthing()).queues.open('greetings')
  worker ??= queue.process(({ data }) => 'hello, ' + data, { replace: true })
  return new Response(await (await queue.add('ada')).result())
}`,
}
const next = [
  'NEXT_TELEMETRY_DISABLED=1',
  'DATABASE_URL=file:./data',
  process.execPath,
  'node_modules/next/dist/bin/next',
]
const patiently = { timeout: 4 * waitTimeoutMs, interval: 500 }

let folder: string
beforeAll(async () => {
  folder = await projectWith('next@16.5.3', 'react@19', 'react-dom@19')
})
afterAll(removeScratchFolders)

/** Until the test ends. Resolves with a function that posts to the route. */
async function serve(command: 'dev' | 'start'): Promise<() => Promise<string>> {
  const [port] = await reservePorts(1)
  const args = [...next, command, '--hostname', '127.0.0.1', '--port', `${port}`]
  const child = spawn('env', args, {
    cwd: folder,
    env,
    stdio: ['ignore', 'ignore', 'inherit'],
    detached: true,
  })
  const ended = once(child, 'close')
  onTestFinished(async () => {
    process.kill(-(child.pid as number), 'SIGKILL')
    await ended
    rmSync(join(folder, 'data'), { recursive: true, force: true })
  })
  return async () => (await fetch(`http://127.0.0.1:${port}/greet`, { method: 'POST' })).text()
}

describe.each([
  ['external', files],
  ['bundled', { ...files, 'next.config.mjs': 'export default {}' }],
])('with Althing %s', (_, app) => {
  test('after a hot reload, only the new handler gets jobs', async () => {
    writeFiles(folder, app)
    const greet = await serve('dev')
    await expect.poll(greet, patiently).toBe('hello, ada')
    writeFiles(folder, { 'app/greet/route.js': files['app/greet/route.js'].replace('hello', 'welcome') })
    await expect.poll(greet, patiently).toBe('welcome, ada')
    expect(new Set(await Promise.all(Array.from({ length: 20 }, greet)))).toEqual(new Set(['welcome, ada']))
  })

  test('a production build completes a job', async () => {
    writeFiles(folder, app)
    await run(folder, 'env', ...next, 'build')
    await expect.poll(await serve('start'), patiently).toBe('hello, ada')
  })
})
