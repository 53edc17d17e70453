// Node.js cannot `require` an ES module while an `import` is loading it.
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

const { exports, peerDependenciesMeta } = JSON.parse(readFileSync('package.json', 'utf8')) as Record<
  'exports' | 'peerDependenciesMeta',
  Record<string, unknown>
>

/** The peers whose values a binding's source imports. */
function peersOf(folder: string): string[] {
  const sources = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts') && !file.includes('.test'))
    .map((file) => readFileSync(`${folder}/${file}`, 'utf8'))
  const imported = sources.join('\n').matchAll(/^import (?!type )[^']*'([^.][^']*)'/gm)
  const isPeer = (id: string) =>
    Object.keys(peerDependenciesMeta).some((name) => `${id}/`.startsWith(`${name}/`))
  return [...new Set([...imported].map(([, id]) => id as string))].filter(isPeer)
}

const bindings = readdirSync('src/frameworks')
  .filter((name) => `./${name}` in exports)
  .map((name) => [`althing/${name}`, peersOf(`src/frameworks/${name}`)] as const)
  .filter(([, peers]) => peers.length > 0)

test('the bindings with peers are found', () => {
  expect(bindings.map(([name]) => name)).toEqual(expect.arrayContaining(['althing/ai', 'althing/nest']))
})

test.for(bindings)('%s can be imported at the same time as its peers', async ([name, peers]) => {
  const program = `const all = await Promise.all(${JSON.stringify([name, ...peers])}.map((id) => import(id)))
    console.log(all.every((each) => Object.keys(each).length > 0))`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program])
  expect(stdout).toBe('true\n')
})
