// Turns the bundler's chunks into CommonJS, which can be loaded on demand without `await`. The bundler's own CommonJS
// reads every import through a getter. Here an import is a constant, so chunks may form no cycle and export no `let`.
import { parseSync } from 'rolldown/utils'
import { edited } from './edited.mjs'

const loadNow = /__loadNow\(import\(("[^"]+")\)(?:\.then\(((?:[^()]|\((?:[^()]|\(\))*\))*)\))?\)/g
const loadLater = /\bimport\(("\.\/[^"]+\.cjs")\)/g
const loadOutside = /\bimport\(("[^".][^"]*")\)/g

/** `simulate` replaces these functions while it runs, so each call looks them up. */
const replaceable = /^node:(crypto random|dgram createSocket|fs\/promises (?!constants))/

/** A user's bundle in ES module format may have no `require` for Node's own modules. */
const required = ({ raw, value }) =>
  value.startsWith('node:')
    ? `(globalThis.process.getBuiltinModule?.(${raw}) ?? require(${raw}))`
    : `require(${raw})`

/** Jest's default loader has no `import()`. Users' bundlers accept a package that is not installed only inside `try`. */
function lateRequire(raw) {
  const value = JSON.parse(raw)
  const result = value.startsWith('node:') ? required({ raw, value }) : `{ default: require(${raw}) }`
  return `(async () => { try { return ${result}; } catch (error) { throw error; } })()`
}

function importText({ specifiers, source }) {
  const module = required(source)
  const names = []
  const lines = specifiers.flatMap(({ type, local, imported }) => {
    if (type === 'ImportDefaultSpecifier' && source.value.startsWith('.'))
      names.push(`default: ${local.name}`)
    else if (imported === undefined) return `const ${local.name} = ${module};`
    else if (replaceable.test(`${source.value} ${imported.name}`))
      return `const ${local.name} = ((owner) => (...args) => owner.${imported.name}(...args))${module};`
    else names.push(imported.name === local.name ? local.name : `${imported.name}: ${local.name}`)
    return []
  })
  if (names.length > 0) lines.push(`const { ${names.join(', ')} } = ${module};`)
  return specifiers.length === 0 && !source.value.startsWith('node:') ? `${module};` : lines.join('\n')
}

function statementText(node, code, mutable) {
  if (node.type === 'ImportDeclaration') return importText(node)
  if (node.type === 'ExportDefaultDeclaration')
    return `exports.default = ${code.slice(node.declaration.start, node.declaration.end)};`
  if (node.type === 'ExportAllDeclaration' || node.declaration)
    throw new Error(`unexpected in a chunk: ${code.slice(node.start, node.start + 80)}`)
  const pairs = node.specifiers.map(({ local, exported }) => {
    if (node.source) return [exported.name, `${required(node.source)}.${local.name}`]
    if (mutable.has(local.name))
      throw new Error(`${local.name} can change, and another chunk would not see it: export a function`)
    return [exported.name, local.name]
  })
  // Names of one or two letters are the bundler's own. Node.js need not find those in the text, so they take the shorter form.
  if (pairs.length > 2 && pairs.every(([name]) => name.length <= 2))
    return `Object.assign(exports, { ${pairs.map((pair) => pair.join(': ')).join(', ')} });`
  return pairs.map(([name, value]) => `exports.${name} = ${value};`).join('\n')
}

/** A program may use `await` at its top level, so it exports the promise of its end. */
export function asCommonJs(code, { isProgram = false, origins } = {}) {
  const { body } = parseSync('chunk.js', code, { sourceType: 'module' }).program
  const mutable = new Set(
    body.flatMap(({ kind, declarations = [] }) =>
      declarations.filter(({ init }) => kind === 'let' || !init).map(({ id }) => id.name),
    ),
  )
  const [taken] = /^(const|let|var|function) (require|exports|module)\b(?!\$).*/m.exec(code) ?? []
  if (taken !== undefined && !isProgram) throw new Error(`CommonJS needs this name itself: ${taken}`)
  const edits = body
    .filter(({ type }) => /^(Import|Export)/.test(type))
    .map((node) => ({ start: node.start, end: node.end, text: statementText(node, code, mutable) }))
  const text = edited(code, edits, origins)
    .replace(/^#!.*/, '')
    .replaceAll(/var __(dirname|filename) = import\.meta\.\1;/g, '')
    .replace(loadNow, (_, file, then) =>
      then === undefined ? `(require(${file}))` : `((${then})(require(${file})))`,
    )
    .replace(loadLater, 'Promise.resolve().then(() => require($1))')
    .replace(loadOutside, (_, raw) => lateRequire(raw))
  const [left] = /__loadNow.*/.exec(text) ?? []
  if (left !== undefined) throw new Error(`a deferred import has no chunk of its own: ${left}`)
  const [meta] = /.*\bimport\.meta\b.*/.exec(text) ?? []
  if (meta !== undefined) throw new Error(`CommonJS has no import.meta: ${meta.slice(0, 200)}`)
  return `"use strict"; ${isProgram ? `module.exports = (async () => { ${text}\n})();` : text}`
}

/** A chunk that only renames another's exports is not worth a file. Its code replaces each `require` of it. */
export function inlineFacades(files) {
  const inlined = new Map()
  for (const { fileName, code, isEntry, moduleIds } of Object.values(files)) {
    if (isEntry || moduleIds.length > 0) continue
    inlined.set(
      `require("${fileName.replace('chunks', '.')}")`,
      `((exports) => { ${code.replaceAll('\n', ' ')}; return exports })({})`,
    )
    delete files[fileName]
  }
  for (const chunk of Object.values(files))
    chunk.code = chunk.code.replace(/require\("[^"]+"\)/g, (call) => inlined.get(call) ?? call)
}

/** Throws if the chunks import each other in a cycle. */
export function assertNoCycle(chunks) {
  const importsOf = new Map(chunks.map(({ fileName, imports }) => [fileName, imports]))
  const visit = (file, way) => {
    if (way.includes(file)) throw new Error(`chunks form a cycle: ${[...way, file].join(' -> ')}`)
    for (const next of importsOf.get(file) ?? []) visit(next, [...way, file])
    importsOf.delete(file)
  }
  for (const { fileName } of chunks) visit(fileName, [])
}
