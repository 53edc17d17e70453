// The set-ups of docs/guides/bullmq.md, compiled and run with the real packages.
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { readText } from '../../architecture/source-tree.ts'
import { RedisServer } from '../../engines/servers/redis-server.ts'
import { removeScratchFolders } from '../../processes/support/scratch-folder.ts'
import { tool } from '../programs.ts'
import { run } from '../user-folder.ts'
import { projectWith, writeFiles } from './projects.ts'

const flags =
  '--strict --skipLibCheck --experimentalDecorators --module nodenext --target es2022 --types node'

let folder: string
beforeAll(async () => {
  const nest = ['@nestjs/bullmq@11.0.5', '@nestjs/common@11.2.14', '@nestjs/core@11.2.14']
  folder = await projectWith(
    ...nest,
    '@bull-board/api@9.10.2',
    'bullmq@6.7.12',
    'ioredis@6.0.0',
    'redis@6.4.0',
    'winston@3.19.0',
  )
})
afterAll(removeScratchFolders)

async function outputOf(main: string): Promise<string> {
  writeFiles(folder, { 'main.mts': main })
  await run(folder, 'node', tool('typescript/bin/tsc'), ...flags.split(' '), 'main.mts')
  return await run(folder, 'node', 'main.mjs')
}

test('NestJS processes a job, and Bull Board shows it', async () => {
  const [nest = '', board = ''] = readText('docs/guides/bullmq.md').match(/(?<=```mts\n)[^`]+/g) ?? []
  writeFiles(folder, { 'nest.mts': nest, 'board.mts': board })
  const main = `import { NestFactory } from '@nestjs/core'
import { adapter, queue } from './board.mjs'
import { AppModule } from './nest.mjs'
const app = await NestFactory.createApplicationContext(AppModule)
const job = await queue.add('send', { to: 'ada' })
while (!(await job.isCompleted())) await new Promise((resolve) => setTimeout(resolve, 10))
console.log('sent to', (await adapter.getJobs(['completed']))[0]?.toJSON().returnvalue)
await app.close()
await queue.close()`
  expect(await outputOf(main)).toContain('sent to ada')
})

test('a client of node-redis is a connection, and winston is a logger', async () => {
  const redis = await RedisServer.start()
  onTestFinished(() => redis.stop())
  const main = `import { open } from 'althing'
import { Queue, Worker } from 'althing/bullmq'
import type { ConnectionOptions } from 'bullmq'
import { createClient } from 'redis'
import winston from 'winston'
const url = 'redis://${redis.address}/3'
const queue = new Queue('mail', { connection: createClient({ url }) as ConnectionOptions })
await queue.add('send', {})
const format = winston.format.printf(({ level, err }) => level + ' ' + String(err))
const connection = await open(url, { logger: winston.createLogger({ format, transports: new winston.transports.Console() }) })
const worker = new Worker('mail', () => Promise.reject(new RangeError('no address')), { connection })
await new Promise((resolve) => worker.on('failed', resolve))
for (const each of [worker, queue, connection]) await each.close()`
  expect(await outputOf(main)).toContain('error RangeError: no address')
})
