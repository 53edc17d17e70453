/** Who met on the agora of Athens, or might have. */
const names =
  'solon aspasia plato hypatia pericles sappho zeno diotima thales corinna euclid phryne draco arete homer lais cleon ' +
  'theano crito xenia hesiod melissa pindar nossis lysis erinna timon agnodice phidias telesilla'
const list = names.split(' ')

/** A handle for the agent of this number; no two agents have the same. */
export function nameOf(index: number): string {
  return `${list[index % list.length]}-${index}`
}
