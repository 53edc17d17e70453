// The type declarations of the package, beside its entry points in `dist`. Only those that a user's compiler reaches from
// an entry point are kept. They compile without flags: they ask for Node's types themselves, and suit the oldest target.
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { capture } from '../run.mjs'
import { buildStamp, filesBelow, inTree } from '../tree.mjs'

const emitted = 'dist/declarations'
const relativeImport = /(?:from |import\()['"](\.[^'"]+)\.[jt]s['"]/g
/** Their examples may import the user's files. */
const docComments = /^\s*\/\*\*[\s\S]*?\*\//gm
/**
 * How the compiler marks a class with private members. Targets before ES2015 refuse this name. Any other private name keeps
 * look-alikes out as well, as long as a class and its base have different ones.
 */
const privateMembers = /^(\s+)#private;$/gm
/** What is loaded late is not for users, and its types may need packages that they do not have. */
const lateImports = /typeof import\("[^"]+"\)(?:\.\w+)?/g

/** Beside each entry point, for CommonJS. Node.js can `require` an ES module, but TypeScript knows that only from 5.8 on, and never with `node16`. */
const forRequire = `// @ts-ignore Node.js can require an ES module.\nexport * from './index.js'\n`

/** @returns {Map<string, string>} the text of each declaration that an entry point needs, by its path in `dist` */
function reachable() {
  const { exports } = JSON.parse(readFileSync(inTree('package.json'), 'utf8'))
  const found = new Map()
  let classes = 0
  const add = (file, head = '') => {
    if (found.has(file)) return
    const text = readFileSync(inTree(emitted, file), 'utf8').replace(lateImports, 'unknown')
    found.set(file, head + text.replace(privateMembers, (_, indent) => `${indent}private _${++classes};`))
    const code = text.replace(docComments, '')
    for (const [, to] of code.matchAll(relativeImport)) add(path.join(path.dirname(file), `${to}.d.ts`))
  }
  for (const { types } of Object.values(exports)) {
    if (types === undefined) continue
    const entry = path.relative('dist', types)
    add(entry, '/// <reference types="node" />\n/// <reference lib="es2024.promise" />\n')
    found.set(entry.replace(/ts$/, 'cts'), forRequire)
  }
  return found
}

/** The compiler indents by four spaces, which adds 90 kB to the package. */
const withTabs = (text) => text.replace(/^( {4})+/gm, (spaces) => '\t'.repeat(spaces.length / 4))

function isFresh() {
  const main = inTree('dist/src/index.d.ts')
  return existsSync(main) && statSync(main).mtimeMs >= statSync(buildStamp).mtimeMs
}

/** Writes them when there has been a build since the last time. Throws with the compiler's output when it fails. */
export async function writeDeclarations() {
  if (isFresh()) return
  const tsc = inTree('node_modules/typescript/bin/tsc')
  const { code, output } = await capture(process.execPath, [tsc, '-p', 'tsconfig.declarations.json'])
  if (code !== 0) throw new Error(`Writing the type declarations failed:\n${output}`)
  const declarations = reachable()
  rmSync(inTree(emitted), { recursive: true })
  for (const file of filesBelow('dist/src')) if (file.endsWith('.d.ts')) rmSync(inTree(file))
  for (const [file, text] of declarations) {
    mkdirSync(path.dirname(inTree('dist', file)), { recursive: true })
    writeFileSync(inTree('dist', file), withTabs(text))
  }
}
