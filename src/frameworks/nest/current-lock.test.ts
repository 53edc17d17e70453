import 'reflect-metadata'
import { Injectable, Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { open } from 'althing'
import { AlthingModule, currentLock, Locked } from 'althing/nest'
import { expect, test } from 'vitest'

test('a locked method fences its writes with its own lock', async () => {
  await using althing = await open('memory:')
  @Injectable()
  class Accounts {
    @Locked((id: string) => id)
    async write(id: string, meanwhile: () => unknown) {
      await meanwhile()
      await althing.store.put(id, currentLock().name, { fence: currentLock().fence })
    }
  }
  @Module({ imports: [AlthingModule.forRoot({ althing })], providers: [Accounts] })
  class App {}
  const app = await NestFactory.createApplicationContext(App, { logger: false })
  const accounts = app.get(Accounts)

  await accounts.write('a', () => accounts.write('b', () => {}))
  const takeAway = () => althing.locks.forceRelease('c', { by: 'ada', reason: 'a test' })
  await expect(accounts.write('c', takeAway)).rejects.toThrow()
  const written = await Promise.all(['a', 'b', 'c'].map((key) => althing.store.get(key)))
  expect(written.map((item) => item?.value)).toEqual(['a', 'b', undefined])
  expect(currentLock).toThrow('@Locked')
  await app.close()
})
