import { expect, test } from 'vitest'
import { open } from '../../index.ts'
import { serveConsole } from '../console/index.ts'

test('a change is refused if its query asks for something that it would ignore', async () => {
  await using althing = await open('memory:')
  const { url } = await serveConsole({ althing, listen: '127.0.0.1:0', alerts: false })
  const post = async (path: string, body = {}) =>
    (await fetch(`${url}api/v1/queues/mail/${path}`, { method: 'POST', body: JSON.stringify(body) })).status
  const queue = althing.queues.open('mail')
  await queue.add(1)
  await (await queue.receive())?.reject('no')

  for (const path of ['purge?dryRun=true', 'purge?dryRun', 'purge?id=other', 'pause?dryRun=true'])
    expect(await post(path), path).toBe(400)
  expect(await post('purge?dryRun=true', { dryRun: true })).toBe(200)
  expect(await queue.deadLetters()).toHaveLength(1)

  expect(await post('purge?dryRun=false&_=1')).toBe(200)
  expect(await queue.deadLetters()).toEqual([])
})
