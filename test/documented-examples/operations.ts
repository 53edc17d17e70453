/** What each program in docs/examples prints, by the name of its file. */
export const operations = {
  alerts: [[['rules', 'webhook']]],
  cluster: [['hello']],
  migrate: [[1, 3]],
}
