// A project from `nest new`, with the test script and the configuration that it generates.
import { join } from 'node:path'
import { afterAll, expect, inject, test } from 'vitest'
import { removeScratchFolders, scratchFolder } from '../../processes/support/scratch-folder.ts'
import { run } from '../user-folder.ts'
import { writeFiles } from './projects.ts'

afterAll(removeScratchFolders)

const spec = `import { Injectable } from '@nestjs/common'
import { Test } from '@nestjs/testing'
import { open } from 'althing'
import type { Delivery, Queue } from 'althing/messaging'
import { AlthingModule, InjectQueue, Process } from 'althing/nest'
import request from 'supertest'
import { AppModule } from './app.module'

@Injectable()
class Greeter {
  constructor(@InjectQueue('greetings') readonly greetings: Queue<string>) {}

  @Process('greetings')
  greet({ data }: Delivery<string>) {
    return 'hello, ' + data
  }
}

test('a job completes', async () => {
  const module = await Test.createTestingModule({
    imports: [
      AppModule,
      AlthingModule.forRootAsync({ useFactory: async () => ({ althing: await open('memory:'), health: {} }) }),
      AlthingModule.forFeature({ queues: { greetings: {} } }),
    ],
    providers: [Greeter],
  }).compile()
  const app = await module.createNestApplication().init()
  const job = await app.get(Greeter).greetings.add('ada')
  expect(await job.result()).toBe('hello, ada')
  await request(app.getHttpServer()).get('/readyz').expect(200)
  await app.close()
}, 60_000)
`

test.each([
  ['11.0.24', []],
  ['12.0.15', ['--type', 'cjs', '--no-interactive', '--skip-skills', '--no-observe']],
])('npm test completes a job in a project of @nestjs/cli %s', async (version, flags) => {
  const parent = scratchFolder('nest')
  const create = ['new', 'app', '--skip-git', '--skip-install', '--package-manager', 'npm', ...flags]
  await run(parent, 'npx', '--yes', `@nestjs/cli@${version}`, ...create)
  const folder = join(parent, 'app')
  const npm = (...args: readonly string[]) => run(folder, 'npm', ...args)
  await npm('install', '--no-audit', '--no-fund', inject('archive'))
  writeFiles(folder, { 'src/greeter.spec.ts': spec })
  const report = await npm('test', '--silent', '--', '--json', '--runInBand')
  expect(JSON.parse(report)).toMatchObject({ numPassedTests: 2, numFailedTests: 0 })
  await npm('exec', '--', 'tsc', '--noEmit')
})
