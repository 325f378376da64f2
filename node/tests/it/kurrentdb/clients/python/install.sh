python3 -m venv venv
venv/bin/pip install --quiet --no-compile --disable-pip-version-check kurrentdbclient==1.3.5
