import { X509Certificate } from 'node:crypto'
import { expect, test } from 'vitest'
import { hasOpenssl, testTls } from '../world/certificates.test-support.ts'
import { addressCheck } from './address-check.ts'

test.skipIf(!hasOpenssl)('a certificate for 127.0.0.1 and localhost passes for these alone', () => {
  const { cert } = testTls().tls.certificates[0] as { readonly cert: string }
  const certificate = new X509Certificate(cert)
  const problemOf = (addresses: string[], name?: string): string | undefined =>
    addressCheck(addresses, name)('localhost', certificate)?.message
  expect(problemOf(['::1', '127.0.0.1'])).toBeUndefined()
  expect(problemOf(['::1'], 'localhost')).toBeUndefined()
  for (const address of ['127.0.0.10', '::1', '999.0.0.1'])
    expect(problemOf([address], 'other')).toContain(`127.0.0.1, DNS:localhost, not for ${address}`)
})
