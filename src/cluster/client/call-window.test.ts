import { expect, test } from 'vitest'
import { refusal } from '../../core/contracts/errors.ts'
import { CallWindow } from './call-window.ts'
import { withScriptedNodes } from './scripted-node.test-support.ts'

test('calls that give up while they wait take no place in the window', () =>
  withScriptedNodes(0, async (world) => {
    const window = new CallWindow(world)
    while (window.tryEnter());
    const wait = (ms: number, signal?: AbortSignal) =>
      window.wait('key', world.clock.monotonicMs() + ms, { signal })
    const controller = new AbortController()
    const aborted = wait(1_000, controller.signal)
    controller.abort()
    await expect(aborted).rejects.toMatchObject({ code: 'aborted', outcome: 'none' })
    await expect(wait(1_000, controller.signal)).rejects.toMatchObject({ code: 'aborted', outcome: 'none' })
    await expect(wait(10)).rejects.toMatchObject({ code: 'timeout', outcome: 'none' })
    const [next, last] = [wait(1_000), wait(1_000)]
    window.leave()
    await next
    window.close(refusal('closed', 'closed'))
    await expect(last).rejects.toMatchObject({ code: 'closed' })
  }))
