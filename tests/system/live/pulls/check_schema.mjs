// Reads [request, reply] pairs from standard input. Validates each request against GitHub's published schema, then
// executes it with the reply as its data, which finds missing fields and values of the wrong type.
import { readFileSync } from "node:fs";
import { schema as published } from "@octokit/graphql-schema";
import { buildClientSchema, execute, parse, validate } from "graphql";

const schema = buildClientSchema(published.json);
const exchanges = JSON.parse(readFileSync(0, "utf8"));
const fieldResolver = (source, _args, _context, info) => source[info.path.key];

for (const [{ query, variables }, { data }] of exchanges) {
  const document = parse(query);
  let errors = validate(schema, document);
  if (!errors.length) {
    errors = execute({ schema, document, variableValues: variables, rootValue: data, fieldResolver }).errors ?? [];
  }
  for (const error of errors) console.log(`${query.trim().slice(0, 40)}: ${error.message}`);
}
console.log(`${exchanges.length} checked`);
