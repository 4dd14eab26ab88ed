/** Asks for a user's name and password. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { login } from '../api-client.ts';
import { adoptLoginsFromTabs } from '../session.ts';
import { ErrorNotice, useAction } from '../components.tsx';
import { Field, Form } from '../controls.tsx';
import { t } from '../texts.ts';

export function LoginPage({ onDone }: { onDone: () => void }): JSX.Element {
  return (
    <main class="login">
      <section>
        <h1>{t.login.title}</h1>
        <LoginForm onDone={onDone} />
      </section>
    </main>
  );
}

/** Finishes after a successful login, including one in another tab. */
export function LoginForm({ onDone }: { onDone: () => void }): JSX.Element {
  const [name, setName] = useState('');
  const [password, setPassword] = useState('');
  const { error, attempt } = useAction();
  useEffect(adoptLoginsFromTabs, []);
  return (
    <Form onSubmit={() => attempt(() => login(name, password).then(onDone))}>
      <p>{t.login.about}</p>
      <Field label={t.login.name} name="username" autocomplete="username" required value={name} onInput={setName} />
      <Field
        label={t.login.password}
        type="password"
        name="password"
        autocomplete="current-password"
        value={password}
        onInput={setPassword}
      />
      <ErrorNotice error={error} />
      <button type="submit" class="primary">
        {t.login.button}
      </button>
    </Form>
  );
}
