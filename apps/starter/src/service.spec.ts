// The real service in a process of its own, on a free port and an empty folder.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type { Sales } from './shop.ts'

/** Resolves with its address. It stops when the test ends. */
async function startService(context: TestContext): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'service-'))
  const service = spawn(process.execPath, [fileURLToPath(new URL('main.js', import.meta.url))], {
    env: { ...process.env, ALTHING_URL: `file:${folder}`, HOST: '127.0.0.1', PORT: '0' },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const ended = once(service, 'exit')
  context.after(async () => {
    service.kill()
    await ended
    rmSync(folder, { recursive: true })
  })
  for await (const line of createInterface(service.stdout)) {
    const url = /^Listening on (\S+)/.exec(line)?.[1]
    if (url === undefined) continue
    service.stdout.resume()
    return url
  }
  throw new Error('the service ended before it listened')
}

await test('the service', { timeout: 120_000 }, async (context) => {
  const url = await startService(context)
  const sales = async () => (await (await fetch(`${url}/sales/apples`)).json()) as Sales
  const post = (body: string) =>
    fetch(`${url}/orders`, { method: 'POST', headers: { 'content-type': 'application/json' }, body })

  await context.test('is ready', async () => {
    assert.equal((await fetch(`${url}/readyz`)).status, 200)
  })

  await context.test('answers from its cache', async () => {
    const first = await sales()
    await sleep(5)
    assert.deepEqual(await sales(), first)
  })

  await context.test('books an order in the background', async ({ signal }) => {
    assert.equal((await post('{ "id": "1", "item": "apples", "quantity": 3 }')).status, 202)
    while ((await sales()).sold === 0) await sleep(20, undefined, { signal })
    assert.equal((await sales()).sold, 3)
  })

  await context.test('takes the signal that an order is packed', async () => {
    const pack = async (id: string) => (await fetch(`${url}/orders/${id}/packed`, { method: 'POST' })).status
    assert.deepEqual([await pack('1'), await pack('unknown')], [202, 404])
  })

  await context.test('refuses a wrong order', async () => {
    assert.equal((await post('{ "id": "2", "item": "apples", "quantity": -1 }')).status, 400)
    assert.equal((await post('{ "id": ')).status, 400)
  })
})
