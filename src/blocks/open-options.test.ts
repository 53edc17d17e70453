import { expect, test } from 'vitest'
import { localPlaceOf } from '../engines/open/open-engine.ts'
import { open, type OpenOptions } from './althing.ts'

test("open refuses an option that it does not know, also in a folder's URL", async () => {
  await expect(open('memory:', { keepRevisions: 2 } as OpenOptions)).rejects.toThrow(
    'keepRevisions is not an option',
  )
  expect(() => localPlaceOf('file:./data?cacheBytes=1024', {})).toThrow('without options after ?')
})
