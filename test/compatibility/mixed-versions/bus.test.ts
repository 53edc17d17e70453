import { pathToFileURL } from 'node:url'
import { expect, test } from 'vitest'
import { BusService } from '../../../src/blocks/bus/bus.ts'
import { simulate } from '../../../src/core/block/test-bed.test-support.ts'
import { cachedRelease } from '../../processes/support/previous-release.ts'

test('a release without bus addresses asks and answers this one', async ({ skip }) => {
  const release = await cachedRelease('9de544b')
  if ('missing' in release) return skip(release.missing)
  const entry = new URL('messaging/index.js', pathToFileURL(release.entry))
  const old = (await import(entry.href)) as { readonly BusService: typeof BusService }
  await simulate(async (app) => {
    const buses = [new old.BusService(app), new BusService(app)]
    for (const [index, bus] of buses.entries())
      await bus.reply('who', (message) => ('replyTo' in message ? 'an unknown field' : index))
    for (const bus of buses)
      expect(new Set([await bus.request('who', 1), await bus.request('who', 2)])).toEqual(new Set([0, 1]))
  })
})
