<?php

// Prints what an application may rely on in the Laravel package, one fact a line:   php laravel_facts.php APPLICATION
//
// The package's own tests/make-app.sh makes that application. The facts are worded so that an addition leaves them true, unless
// it breaks callers: a required parameter, or a method of an interface.

declare(strict_types=1);

use Illuminate\Console\Scheduling\Event;
use Illuminate\Contracts\Console\Kernel;
use Illuminate\Foundation\Application;
use Illuminate\Support\ServiceProvider;
use Symfony\Component\Console\Input\InputDefinition;

const PREFIX = 'Quorate\\Laravel\\';

function classFacts(ReflectionClass $class): Generator
{
    $name = $class->name;
    if ($class->isInterface()) {
        $methods = array_column($class->getMethods(), 'name');
        sort($methods);
        yield "$name is an interface that requires exactly ".implode(', ', $methods);
    } else {
        yield $class->isEnum() ? "$name is an enum" : "$name is a class";
    }
    if ($class->isInstantiable()) {
        yield "$name can be instantiated";
    }
    if (! $class->isFinal()) {
        yield "$name can be extended";
    }
    foreach ([...class_parents($name), ...class_implements($name)] as $parent) {
        // What a class of Laravel inherits differs between Laravel's versions.
        if (str_starts_with($parent, PREFIX) || $parent === get_parent_class($name)) {
            yield "$name is a $parent";
        }
    }
    yield from memberFacts($class);
}

function memberFacts(ReflectionClass $class): Generator
{
    $isOurs = static fn (object $member): bool => str_starts_with($member->class, PREFIX);
    foreach (array_filter($class->getReflectionConstants(ReflectionClassConstant::IS_PUBLIC), $isOurs) as $constant) {
        $value = $constant->getValue();
        $value = $value instanceof UnitEnum ? 'a case' : json_encode($value);
        yield "$class->name::$constant->name is $value";
    }
    foreach (array_filter($class->getProperties(ReflectionProperty::IS_PUBLIC), $isOurs) as $property) {
        $name = $class->name.($property->isStatic() ? '::$' : '->').$property->name;
        yield "$name is ".($property->getType() ?? 'untyped');
        if (! $property->isReadOnly()) {
            yield "$name can be set";
        }
    }
    foreach (array_filter($class->getMethods(ReflectionMethod::IS_PUBLIC), $isOurs) as $method) {
        yield from methodFacts($class->name.($method->isStatic() ? '::' : '->')."$method->name()", $method);
    }
}

function methodFacts(string $name, ReflectionMethod $method): Generator
{
    yield "$name returns ".($method->getReturnType() ?? 'no declared type');
    foreach (range($method->getNumberOfRequiredParameters(), $method->getNumberOfParameters()) as $count) {
        yield "$name accepts $count arguments";
    }
    // A caller may pass any argument by its name.
    foreach ($method->getParameters() as $position => $parameter) {
        yield "$name has at $position: \$$parameter->name";
        foreach (explode('|', str_replace('?', 'null|', (string) ($parameter->getType() ?? 'mixed'))) as $type) {
            yield "$name accepts $type at $position";
        }
        if ($parameter->isDefaultValueAvailable()) {
            yield "$name has \$$parameter->name = ".json_encode($parameter->getDefaultValue());
        }
    }
}

/** What the package adds to an application that has booted. */
function applicationFacts(Application $app): Generator
{
    foreach ($app->make('router')->getRoutes() as $route) {
        if (str_starts_with($route->getActionName(), PREFIX)) {
            foreach ($route->methods() as $method) {
                yield "route $method /{$route->uri()} is called {$route->getName()}";
            }
        }
    }
    foreach ($app->make(Kernel::class)->all() as $name => $command) {
        if (str_starts_with($command::class, PREFIX)) {
            yield from commandFacts($name, $command->getDefinition());
        }
    }
    foreach (preg_grep('/^quorate/', ServiceProvider::publishableGroups()) as $tag) {
        foreach (ServiceProvider::pathsToPublish(null, $tag) as $target) {
            yield "tag $tag publishes ".substr($target, strlen($app->basePath()));
        }
    }
    foreach ((new ReflectionProperty(Event::class, 'macros'))->getValue() as $name => $macro) {
        yield "scheduled events have $name() with ".(new ReflectionFunction($macro))->getNumberOfRequiredParameters().' required arguments';
    }
}

function commandFacts(string $name, InputDefinition $definition): Generator
{
    yield "command $name requires {$definition->getArgumentRequiredCount()} arguments";
    foreach (array_values($definition->getArguments()) as $position => $argument) {
        yield "command $name has at $position: {$argument->getName()}".($argument->isArray() ? '…' : '');
    }
    foreach ($definition->getOptions() as $option) {
        yield "command $name has --{$option->getName()}".($option->acceptValue() ? '=VALUE' : '');
    }
}

/** The settings by their dotted names. Lists and what lies below the second level are values. */
function settings(string $file): array
{
    $settings = [];
    foreach (require $file as $group => $value) {
        if (is_array($value)) {
            foreach ($value as $key => $setting) {
                $settings["$group.$key"] = json_encode($setting, JSON_PRESERVE_ZERO_FRACTION);
            }
        } else {
            $settings[$group] = json_encode($value);
        }
    }

    return $settings;
}

function settingFacts(string $file, array $variables): Generator
{
    $defaults = settings($file);
    foreach ($defaults as $name => $default) {
        yield "setting $name exists";
        yield "setting $name is $default by default";
    }
    foreach ($variables as $variable) {
        // Laravel reads this word as a boolean, so it differs from every default.
        $_SERVER[$variable] = 'false';
        foreach (array_keys(array_diff_assoc(settings($file), $defaults)) as $name) {
            yield "variable $variable sets $name";
        }
        unset($_SERVER[$variable]);
    }
}

function facts(string $directory): Generator
{
    $package = "$directory/vendor/quorate/laravel";
    $config = "$package/config/quorate.php";
    preg_match_all("/env\\('(\\w+)'/", file_get_contents($config), $variables);
    foreach ($variables[1] as $variable) {
        putenv($variable);
        unset($_SERVER[$variable], $_ENV[$variable]);
    }

    $app = require "$directory/bootstrap/app.php";
    $app->make(Kernel::class)->bootstrap();
    yield from applicationFacts($app);
    yield from settingFacts($config, $variables[1]);

    foreach (new RecursiveIteratorIterator(new RecursiveDirectoryIterator("$package/src", FilesystemIterator::SKIP_DOTS)) as $file) {
        $class = PREFIX.strtr(substr($file->getPathname(), strlen("$package/src/"), -strlen('.php')), '/', '\\');
        yield from classFacts(new ReflectionClass($class));
        if ($app->bound($class)) {
            yield "$class is in the container";
        }
    }
}

$facts = array_unique(iterator_to_array(facts(realpath($argv[1])), false));
sort($facts);
echo implode("\n", $facts), "\n";
