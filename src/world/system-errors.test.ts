import { expect, test } from 'vitest'
import { dialReason, fileReason, listenFailure } from './system-errors.ts'

function systemError(code: string): Error {
  return Object.assign(new Error(`${code}: words of the system`), { code })
}

test('a failure of the system says what to do, and keeps the words of a code that is not known', () => {
  expect(fileReason(systemError('EROFS'))).toMatch(
    /^EROFS: words of the system; the file system is read-only/,
  )
  expect(fileReason(systemError('EOTHER'))).toBe('EOTHER: words of the system')
  expect(listenFailure('127.0.0.1:80', systemError('EACCES'))).toMatchObject({
    code: 'unavailable',
    message: expect.stringContaining('ports below 1024 are for root') as string,
    details: { address: '127.0.0.1:80' },
  })
  expect(dialReason(systemError('ENOTFOUND'), 'hint')).toContain('ENOTFOUND: the host name was not found')
  expect(dialReason(systemError('ERR_SSL_ALERT'), 'hint')).toContain('(ERR_SSL_ALERT): hint')
  expect(dialReason(systemError('ECONNRESET'), 'hint')).toBe('the other side closed the connection: hint')
  // Of an address with several names behind it.
  expect(dialReason(Object.assign(new Error(''), { code: 'EOTHER' }), 'hint')).toBe('EOTHER')
})
