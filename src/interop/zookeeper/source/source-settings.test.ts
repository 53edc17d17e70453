import { expect, test } from 'vitest'
import { open } from '../../../blocks/althing.ts'
import { sourceSettingsOf } from './source-settings.ts'

test('a URL gives the servers and the chroot, and the environment the secrets', () => {
  const env = { ALTHING_ZOOKEEPER_DIGEST: 'ada:se:cret' }
  expect(sourceSettingsOf('zookeeper://a:2181,[::1]:2182/apps/', '/shop/', env)).toEqual({
    addresses: ['a:2181', '[::1]:2182'],
    chroot: '/apps',
    top: '/shop',
    digest: 'ada:se:cret',
  })
})

test.each([
  ['zookeeper://a', undefined, {}, /HOST:PORT/],
  ['zookeeper://ada:hunter2@a:2181', undefined, {}, /\*\*\*@a:2181.*ALTHING_ZOOKEEPER_DIGEST/],
  ['zookeeper://ada:1/hunter2@a:2181', undefined, {}, /ALTHING_ZOOKEEPER_DIGEST/],
  ['zookeeper://a:2181?password=hunter2', undefined, {}, /ALTHING_ZOOKEEPER_DIGEST/],
  ['zookeeper://a:2181/x//y', undefined, {}, /the chroot is/],
  ['zookeeper://a:2181', 'shop', {}, /--prefix is/],
  ['zookeeper://a:2181', undefined, { ALTHING_ZOOKEEPER_DIGEST: 'hunter2' }, /USER:PASSWORD/],
  ['zookeeper://a:2181', undefined, { ALTHING_ZOOKEEPER_TLS_CERT: 'c' }, /TLS_KEY.*together/],
  ['zookeeper://a:2181', undefined, { ALTHING_ZOOKEEPER_TLS_SERVER_NAME: 'a' }, /TLS_CA/],
])('%s with %s and %o is refused, and no secret is shown', (url, prefix, env, message) => {
  expect(() => sourceSettingsOf(url, prefix, env)).toThrow(message)
  expect(() => sourceSettingsOf(url, prefix, env)).not.toThrow(/hunter2/)
})

test('opening a ZooKeeper as a store says what to do instead', async () => {
  await expect(open('zookeeper://127.0.0.1:2181')).rejects.toThrow(/not a supported engine.*althing migrate/)
})
