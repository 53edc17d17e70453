import { pathToFileURL } from 'node:url'
import { afterAll, expect, test } from 'vitest'
import { built, Child, killAllChildren } from '../processes/support/child.ts'

afterAll(killAllChildren)

function watched(limitMs: number, code: string): Child {
  const module = JSON.stringify(pathToFileURL(built('test/levels/watchdog.js')))
  const program = `import { watchForHangs } from ${module}; watchForHangs('the test', ${limitMs}, 2 ** 28); ${code}`
  return Child.program(process.execPath, ['--input-type=module', '-e', program])
}

test.each(['for (;;);', 'for (;;) await 0'])(
  'a worker that hangs in %s is killed, and the test is named',
  async (code) => {
    const child = watched(500, code)
    expect(await child.ended).toMatchObject({ signal: 'SIGKILL' })
    expect(child.errors).toContain('the test has blocked the event loop')
  },
)

test('a worker that fills the memory outside its heap is killed, even if it never yields', async () => {
  const child = watched(30_000, 'globalThis.held = Buffer.alloc(2 ** 28, 1); for (;;);')
  expect(await child.ended).toMatchObject({ signal: 'SIGKILL' })
  expect(child.errors).toMatch(/the test uses over 268435456 bytes of memory.*arrayBuffers/)
})

test('a worker that only waits is left alone, and ends by itself', async () => {
  expect(await watched(3_000, 'setTimeout(() => {}, 3_500)').ended).toEqual({ code: 0, signal: null })
})
