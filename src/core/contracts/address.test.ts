import { expect, test } from 'vitest'
import { parseHostPort } from './address.ts'

test.each([
  ['127.0.0.1:8080', '127.0.0.1', 8080],
  ['my_web-1.example.org:80', 'my_web-1.example.org', 80],
  ['[::1]:0', '::1', 0],
  ['[::ffff:10.0.0.1]:65535', '::ffff:10.0.0.1', 65_535],
  ['[fe80::1%eth0]:80', 'fe80::1%eth0', 80],
])('%s', (text, host, port) => expect(parseHostPort(text)).toEqual({ host, port }))

test.each([
  '',
  '8080',
  ':8080',
  'web',
  'web:',
  'web:http',
  'web:65536',
  'web:-1',
  'web: 80',
  ' web:80',
  'web:80 ',
  'web:80/',
  'http://web:80',
  'user@web:80',
  'a:1,b:2',
  '1=a:1',
  '::1:80',
  '[::1]',
  '[web]:80',
])('%j is no address', (text) => expect(parseHostPort(text)).toBeUndefined())
