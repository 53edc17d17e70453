// LangChain and the OpenAI Agents SDK each ship two builds, with classes of their own. A binding must use the one that
// the application has loaded. So its chunk gets a twin in ES module format, which `import` leads to.
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { entryPoints } from '../entry-points.mjs'
import { inTree } from '../tree.mjs'

const required =
  /\(globalThis\.process\.getBuiltinModule\?\.\("[^"]+"\) \?\? require\(("[^"]+")\)\)|\brequire\(("[^"]+")\)/g
const twinned = ['althing/langgraph', 'althing/openai-agents']

/** The code keeps its lines, so the chunk's source map fits it too. */
function asModule(code) {
  const names = new Map()
  const body = code.replace(required, (_, builtIn, other) => {
    const id = builtIn ?? other
    if (!names.has(id)) names.set(id, `__import${names.size}`)
    return names.get(id)
  })
  const imports = [...names].map(
    ([id, name]) => `import ${id.startsWith('".') ? '' : '* as '}${name} from ${id};`,
  )
  return `${imports.join(' ')} const exports = {}; export default exports; ${body}`
}

for (const { folder } of entryPoints.filter(({ name }) => twinned.includes(name))) {
  const entry = inTree('dist', folder, 'index.js')
  const text = readFileSync(entry, 'utf8')
  const [, target] = /^import chunk from '(.+)\.cjs'$/m.exec(text)
  const chunk = path.join(path.dirname(entry), target)
  const code = readFileSync(`${chunk}.cjs`, 'utf8')
  if (!/require\("@(langchain|openai)\//.test(code))
    throw new Error(`the code of ${folder} is not in its entry's chunk`)
  writeFileSync(`${chunk}.mjs`, asModule(code))
  writeFileSync(entry, text.replace(`${target}.cjs`, `${target}.mjs`))
}
