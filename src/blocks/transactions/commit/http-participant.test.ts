import { createServer } from 'node:http'
import express from 'express'
import { expect, onTestFinished, test, vi } from 'vitest'
import { listening } from '../../../frameworks/web-servers.test-support.ts'
import { open } from '../../althing.ts'
import { accountsPrefix, storeBank } from '../sim/bank.ts'
import { NodeLogger } from '../../../world/logger.ts'
import { answerCoordinator, httpParticipant } from '../index.ts'
import { expectContract } from './participant-contract.test-support.ts'

test('a participant keeps its contract over HTTP, and no other page passes for its yes', async () => {
  await using althing = await open('memory:', { accept: ['durable'] })
  const bank = althing.transactions.storeParticipant(storeBank)
  const app = express()
  app.post('/bank', express.json(), async (request, response) => {
    const { status, body } = await answerCoordinator(bank, request.body)
    response.status(status).json(body)
  })
  app.post('/moved', (_, response) => response.redirect('/login'))
  app.all('/login', (_, response) => response.send('<h1>Sign in</h1>'))
  app.post('/endless', (_, response) => void response.write(`{"more":"${'x'.repeat(2 ** 20)}`))
  const server = await listening(createServer(app))
  onTestFinished(async () => void (await server.close()))
  await expectContract(
    httpParticipant(`${server.url}/bank`),
    async (name) => (await althing.store.get(accountsPrefix + name))?.value,
  )
  for (const path of ['/moved', '/login', '/missing', '/endless'])
    await expect(httpParticipant(server.url + path).commit({ id: 'a', attempt: 1 })).rejects.toMatchObject({
      code: 'unavailable',
    })
  for (const body of [
    undefined,
    { call: 'constructor' },
    { call: 'abort', branch: { id: "a'", attempt: 1 } },
  ])
    expect((await answerCoordinator(bank, body)).status).toBe(400)
})

test("an error in the party's own code is logged with its stack and its branch", async () => {
  const log = vi.spyOn(NodeLogger.prototype, 'log').mockImplementation(() => {})
  async function bookSeat(): Promise<void> {
    throw new TypeError('no seat map')
  }
  const party = { prepare: bookSeat, commit: bookSeat, abort: bookSeat }
  const reply = await answerCoordinator(party, { call: 'prepare', branch: { id: 'a', attempt: 1 } })
  expect(reply.status).toBe(503)
  expect(log.mock.lastCall?.[2]).toMatchObject({ branch: 'a', stack: expect.stringContaining('bookSeat') })
})
