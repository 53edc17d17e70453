import { open } from 'althing'
import { expect, onTestFinished, test } from 'vitest'

test('a job and its data commit together, or neither does', async () => {
  const althing = await open('memory:')
  onTestFinished(() => althing.close())
  const { store } = althing
  const queue = althing.queues.open<string>('invoices')
  const order = async (key: string, id: string) => {
    const job = await queue.writes(key, { id })
    return (await store.transaction().ifAbsent(key).thenPut(key, id).include(job).commit()).succeeded
  }
  expect([await order('a', '1'), await order('a', '2'), await order('b', '1')]).toEqual([true, false, false])
  expect(() => store.transaction().include(queue.writes('c') as never)).toThrow('await queue.writes')
  const handled: string[] = []
  queue.process((job) => void handled.push(job.data))
  await queue.drained()
  expect([handled, await store.get('b')]).toEqual([['a'], undefined])
})
