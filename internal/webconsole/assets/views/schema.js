import { useApi } from '../lib/api.js';
import { indented } from '../lib/bytes.js';
import { copyButton } from '../lib/forms.js';
import { param, partitionPath, recordPath, subjectPath, topicPath, withParams } from '../lib/router.js';
import { card, heading, html, link, loaded, stats } from '../lib/widgets.js';

/** @type {Record<string, string>} */
export const schemaFormats = { avro: 'Avro', 'json-schema': 'JSON Schema', protobuf: 'Protobuf' };

/** The page of a record's schema. @param {string} topic @param {string} position partition:offset @param {string} of key or value */
export const schemaPath = (topic, position, of) => withParams(`${topicPath(topic)}/schema`, { record: position, of });

/** The route of a record's schema. @param {string} topic @param {string} position @param {string} of */
export function schemaRoute(topic, position, of) {
  const [partition, offset] = position.split(':').map(Number);
  return withParams(`${partitionPath(topic, partition)}/records/${offset}/schema`, { of });
}

/** @param {string} title @param {string} text */
const sourceCard = (title, text) => card(title, html`<div class="body payload"><pre tabindex="0" class="whole">${indented(text)}</pre></div>`, copyButton(() => text));

/** @param {{topic: string}} props */
export function Schema({ topic }) {
  const [partition, offset] = param('record').split(':').map(Number);
  const of = param('of') || 'value';
  /** @type {import('../lib/api.js').Resource<Api.Schema>} */
  const resource = useApi(schemaRoute(topic, param('record'), of), { every: 0 });
  return html`${heading(`Schema ${resource.data?.schemaId ?? resource.data?.guid ?? ''}`, [['/topics', 'Topics'], [topicPath(topic), topic]])}
    ${loaded(resource, (s) => [
    stats({
      Format: schemaFormats[s.format], ...s.subjects.length > 0 && { Subjects: s.subjects.map((subject) => link(subjectPath(subject), subject)) },
      'Named by': link(recordPath(topic, partition, offset), `The ${of} at offset ${offset} of partition ${partition}`),
    }, 'figures'),
    sourceCard('Definition', s.text), s.references.map((r) => sourceCard(`Reference ${r.name}`, r.text)),
  ])}`;
}
