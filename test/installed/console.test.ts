import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { addPackages, folderWith } from './programs.ts'
import { run } from './user-folder.ts'

const program = `const { open } = require('althing')
const { expressConsole } = require('althing/console')
const express = require('express')
open('file:./data').then(async (althing) => {
  await althing.queues.open('mails').add('hello')
  const app = express().use(express.json()).use('/ops', expressConsole({ althing, authorize: () => true }))
  const server = app.listen(0, '127.0.0.1', () => console.log(String(server.address().port)))
})`

test('an application serves the console, and the command reaches its store, also after SIGKILL', async () => {
  const folder = folderWith({ 'app.cjs': program, 'package.json': '{}' })
  addPackages(folder, ['express'])
  const start = async () => {
    const app = spawn(process.execPath, ['app.cjs'], { cwd: folder, stdio: ['ignore', 'pipe', 'inherit'] })
    onTestFinished(() => void app.kill())
    return { app, url: `http://127.0.0.1:${Number(String(await once(app.stdout, 'data')))}/ops/` }
  }
  const althing = (...args: string[]) =>
    run(
      folder,
      process.execPath,
      'node_modules/althing/dist/src/cli/main.cjs',
      ...args,
      '--url',
      'file:./data',
    )
  const { app, url } = await start()
  const [, script = ''] = /src="(.*?)"/.exec(await (await fetch(url)).text()) ?? []
  expect((await fetch(new URL(script, url))).headers.get('content-type')).toContain('javascript')
  expect(await (await fetch(`${url}metrics`)).text()).toContain('queue="mails"')
  await althing('put', 'greeting', 'hello')
  app.kill('SIGKILL')
  await once(app, 'exit')
  await start()
  expect(await althing('get', 'greeting')).toContain('hello')
  expect(await althing('queues', 'list')).toContain('mails')
})
