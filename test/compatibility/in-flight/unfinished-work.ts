import assert from 'node:assert/strict'
import { eventually } from '../../processes/support/eventually.ts'
import { century, type Scenario } from './scenario.ts'

/** A debounced job that still waits. */
export const debouncedJob: Scenario<string> = {
  async begin({ queues }) {
    const job = await queues.open('debounced').debounce('größe/7', 'old', { delay: century })
    return job.id
  },
  async resume({ queues }, id) {
    const queue = queues.open('debounced')
    const job = await queue.debounce('größe/7', 'new', { delay: '1ms' })
    assert.deepEqual([job.id, job.isNew], [id, false])
    queue.process(({ data }) => data)
    assert.equal(await job.result(), 'new')
  },
}

/** Two dead letters of a topic's group. The replay of the second has been requested. */
export const topicDeadLetters: Scenario = {
  async begin({ topics }) {
    const topic = topics.open('dead-letters', {
      partitions: 1,
      retention: { time: century },
    })
    await topic.publishMany([{ data: 'größe' }, { data: 'asked' }])
    const worker = topic.process('g', () => Promise.reject(new Error('no')), { attempts: 1 })
    await eventually('both messages are dead letters', async () => (await topic.deadLetters('g')).at(1))
    await worker.close()
    assert.equal(await topic.replayDeadLetter('g', '0-1'), true)
  },
  async resume({ topics }) {
    const topic = topics.open<string>('dead-letters')
    const [letter] = await topic.deadLetters('g')
    assert.deepEqual([letter?.id, letter?.data, letter?.attempts], ['0-0', 'größe', 1])
    assert.equal(await topic.replayDeadLetter('g', '0-0'), true)
    const seen: string[] = []
    const worker = topic.process('g', ({ data }) => void seen.push(data))
    await eventually('both are replayed', () => seen.at(1))
    await worker.close()
    assert.deepEqual(seen.toSorted(), ['asked', 'größe'])
  },
}
