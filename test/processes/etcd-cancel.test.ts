import { afterAll, expect, test } from 'vitest'
import { Child, fixture, killAllChildren } from './support/child.ts'

afterAll(killAllChildren)

test.each(['stream', 'unary'])(
  'an etcd %s call can be cancelled while the server resets another',
  async (kind) => {
    const child = Child.script(fixture('etcd-cancel'), [kind])
    const { code } = await child.ended
    expect(code, child.errors).toBe(0)
  },
)
