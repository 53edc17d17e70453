import { describe, expect, test } from 'vitest'
import { rawUpstream, ScriptedHandler } from './test-bed.test-support.ts'
import { wires } from './wires.test-support.ts'

const body = Buffer.alloc(4e6)

describe.each(wires)('an instance that closes during an upload over $name', (wire) => {
  async function upload(answer: string): Promise<{ statuses: Set<number>; failures: number }> {
    const handler = new ScriptedHandler(
      await rawUpstream((socket) => socket.once('data', () => socket.end(answer, () => socket.destroy()))),
    )
    const proxy = await wire.proxyTo(handler)
    const statuses = new Set<number>()
    for (let i = 0; i < 5; i++) {
      const reply = await wire.send(proxy, '/', { method: 'POST', body })
      await reply.body.text()
      statuses.add(reply.statusCode)
    }
    return { statuses, failures: handler.failures.length }
  }

  test('has its early answer passed on, and is not blamed', async () => {
    const answer = 'HTTP/1.1 413 Too Large\r\ncontent-length: 2\r\n\r\nno'
    expect(await upload(answer)).toEqual({ statuses: new Set([413]), failures: 0 })
  })

  test('has failed if it gave no answer', async () => {
    expect(await upload('')).toEqual({ statuses: new Set([503]), failures: 5 })
  })
})
